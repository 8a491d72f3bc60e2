#include "sim/revocation/users.hpp"

#include <fmt/format.h>

namespace kvstore::sim::revocation {
namespace {

constexpr size_t kClients = 4 * kAccounts;
constexpr uint64_t kAreaKeys = 3;

kv::Range area_range(size_t area) {
  return {kv::Range::Kind::kPrefix, area_prefix(area), {}};
}

// The engine's check before it returns data from a view.
Status check_view(SimNode* node, kv::View* view, const kv::auth::Caller& caller, size_t area) {
  kv::auth::RulesPtr rules;
  KVS_ASSERT(node->machine().refresh_rules(view, &rules).ok());
  if (rules->mode() != kv::auth::Mode::kOn) return Status();
  const Result<kv::auth::UserPtr> user = rules->authenticate(caller);
  return user ? rules->check_range(**user, kv::auth::kRead, area_range(area)) : user.status();
}

// The engine's check before it proposes a write.  Updates *caller to the one that is sent along.
Status check_write(const kv::auth::Rules& rules, const kv::Txn& txn, kv::auth::Caller* caller) {
  const Result<kv::auth::UserPtr> user = rules.authenticate(*caller);
  const Status status = user ? rules.check_txn(**user, txn) : user.status();
  if (!user) *caller = {};
  if (status.ok()) caller->rules_stamp = rules.stamp();
  return rules.mode() == kv::auth::Mode::kOn ? status : Status();
}

}  // namespace

Users::Users(Checker* checker, Oracle* oracle, const Administrator* administrator,
             RunResult* result)
    : checker_(*checker),
      cluster_(checker->cluster()),
      world_(cluster_.world),
      oracle_(*oracle),
      administrator_(*administrator),
      result_(*result) {}

void Users::start(uint64_t pause_max_us) {
  pause_max_us_ = pause_max_us;
  for (; active_ < kClients; ++active_) {
    Client& client = clients_.emplace_back();
    client.users = this;
    client.number = active_;
    schedule(&client);
  }
}

void Users::schedule(Client* client) {
  if (stopped_) {
    --active_;
  } else {
    world_.after(world_.below(pause_max_us_), [this, client] { act(client); });
  }
}

void Users::act(Client* client) {
  SimNode* node = &cluster_[world_.below(cluster_.size())];
  if (!node->running()) return schedule(client);
  if (client->caller.user == 0 && world_.chance(80)) log_in(client, *node->machine().rules());
  ++result_.operations;
  const size_t kind = client->number / kAccounts;
  if (kind == 3) return watch(client, node);
  if (kind == 2) return read(client, node);
  if (client->caller.user != 0 && !client->retry && world_.chance(20))
    return use_lease(client, node);
  write(client, node);
}

void Users::log_in(Client* client, const kv::auth::Rules& rules) {
  const size_t account = client->number % kAccounts;
  const kv::auth::User* user = rules.user(account_name(account));
  if (user == nullptr) return;
  const Policy::Account& known = oracle_.policy(rules.revision()).accounts[account];
  Credential credential{account, known.incarnation};
  client->caller = {user->number};
  if (known.key != 0) {
    client->caller.service_key = credential.key = known.key;
  } else if (world_.chance(80)) {
    credential.session = known.session;
    client->caller.generation = user->generation;
  }
  client->retry.reset();  // it may have been sent by an earlier user with this name
  oracle_.on_login(client->caller, credential);
}

void Users::complete(Client* client, Code code) {
  if (code == Code::kOk) ++result_.acknowledged;
  if (code == Code::kIndeterminate) ++result_.unknown;
  if (code == Code::kNoSpace) result_.coverage.count(Fault::kRefusedForSpace);
  // Log in again from time to time, to use a new service key.
  if (code == Code::kUnauthenticated || (!client->retry && !client->hub && world_.chance(10)))
    client->caller = {};
  schedule(client);
}

kv::Txn Users::make_txn(Client* client) {
  const auto some_key = [this] {
    const std::string prefix = area_prefix(world_.below(kAreas));
    return kv::Range{kv::Range::Kind::kKey, prefix + std::to_string(world_.below(kAreaKeys)), {}};
  };
  kv::Txn txn;
  kv::Op& op = txn.then_ops.emplace_back();
  op.range = some_key();
  if (world_.chance(20)) op.flags = kv::kOpPrev;
  if (world_.chance(15)) {
    op.kind = kv::Op::Kind::kDelete;
    if (world_.chance(30)) op.range = area_range(world_.below(kAreas));
  } else {
    op.value = std::to_string(last_write_);
    if (world_.chance(15)) op.lease = recent_lease();
  }
  if (world_.chance(10))
    txn.compares.push_back(
        {kv::Compare::Target::kVersion, kv::Compare::Op::kGt, some_key(), "", 0});
  if (world_.chance(10)) {
    kv::Op& other = txn.else_ops.emplace_back();
    other.kind = world_.chance(50) ? kv::Op::Kind::kGet : kv::Op::Kind::kPut;
    other.range = some_key();
  }
  // All accounts use the same ids.
  const std::string id = fmt::format("{}-{}", client->number / kAccounts, ++client->requests);
  txn.request = kv::RequestId{"", id, {++last_write_, 0}};
  return txn;
}

void Users::write(Client* client, SimNode* node) {
  const kv::Txn txn = client->retry ? *client->retry : make_txn(client);
  client->retry.reset();
  kv::auth::Caller caller = client->caller;
  if (Status s = check_write(*node->machine().rules(), txn, &caller); !s.ok())
    return complete(client, s.code());
  submit(&world_, node, txn, caller, [this, client, txn](const node::ProposalOutcome& outcome) {
    // A response can also be lost on its way to the client.
    if (outcome.committed == node::Committed::kUnknown || world_.chance(20)) client->retry = txn;
    complete(client, outcome.code);
  });
}

// The first check is left out, so that the leader's check decides.
void Users::use_lease(Client* client, SimNode* node) {
  const uint64_t dice = world_.below(100), floor = administrator_.acknowledged();
  const bool grants = dice < 30, renews = dice >= 55;
  const uint64_t lease = grants ? ++last_lease_ : recent_lease();
  auto control = std::make_unique<node::Control>();
  control->verb = grants ? "lease.grant" : renews ? "lease.keepalive" : "lease.revoke";
  control->json = fmt::format(R"({{"id":{},"ttl_ms":1000}})", lease);
  control->caller = client->caller;
  control->deadline_ms = node->clock_ms() + kRequestTimeoutMs;
  control->done = node::Completion<node::ControlOutcome>([=, this](node::ControlOutcome&& outcome) {
    if (renews && outcome.code == Code::kOk) {
      oracle_.check_renewal(checker_, client->caller, lease, floor);
      result_.coverage.count(Fault::kLeaseKept);
    }
    complete(client, outcome.code);
  });
  node->control(std::move(control));
}

void Users::read(Client* client, SimNode* node) {
  const size_t area = world_.below(kAreas);
  const uint64_t floor = administrator_.acknowledged();
  auto request = std::make_unique<node::Read>();
  request->deadline_ms = node->clock_ms() + kRequestTimeoutMs;
  request->done = node::Completion<node::ReadOutcome>([=, this](node::ReadOutcome&& outcome) {
    if (outcome.code != Code::kOk) return complete(client, outcome.code);
    const std::unique_ptr<kv::View> view = node->store().open_view().value();
    const Status status = check_view(node, view.get(), client->caller, area);
    if (status.ok()) oracle_.check_read(checker_, *node, client->caller, area, floor);
    complete(client, status.code());
  });
  node->read(std::move(request));
}

// Opens a watch on `node` if the client has none, and delivers the new changes.
void Users::watch(Client* client, SimNode* node) {
  if (!client->hub || client->has_ended || client->node->life() != client->life) {
    client->node = node;
    client->life = node->life();
    client->area = world_.below(kAreas);
    client->has_ended = false;
    client->hub = std::make_unique<kv::WatchHub>(&node->store());
    client->hub->open({.range = area_range(client->area),
                       .from_revision = node->store_revision() + 1,
                       .with_prev = true,
                       .credit = 1'000},
                      client);
    const std::unique_ptr<kv::View> view = node->store().open_view().value();
    const Status status = check_view(node, view.get(), client->caller, client->area);
    if (!status.ok()) client->hub.reset();
    return complete(client, status.code());
  }
  const std::unique_ptr<kv::View> view = client->node->store().open_view().value();
  const Status status = check_view(client->node, view.get(), client->caller, client->area);
  if (!status.ok()) {
    result_.coverage.count(Fault::kWatchRevoked);
    client->hub.reset();
  }
  while (client->hub && client->hub->step(client->node->store_revision()).value()) {
  }
  complete(client, status.code());
}

void Users::Client::on_changes(std::span<const kv::ChangeView> changes, uint64_t) {
  for (const kv::ChangeView& change : changes) {
    const auto changed = static_cast<size_t>(change.now.key[0] - '0');
    users->oracle_.check_read(users->checker_, *node, caller, changed, 0);
  }
  users->result_.coverage.count(Fault::kChangeWatched, changes.size());
}

}  // namespace kvstore::sim::revocation
