// Locks and elections.
//
// A lock is a queue of keys named NAME/LEASE, each attached to one contender's lease.  The oldest
// key holds the lock.  Every other contender waits for its predecessor's key to be deleted.
#include <kvstore/sdk/text/ascii.hpp>

#include "cancel.hpp"
#include "client_impl.hpp"
#include "lock_rules.hpp"

namespace kvstore::client {
namespace {

using ContenderSink = std::function<void(const LockContender&)>;

constexpr std::chrono::milliseconds kQueueRetryPause{300};

// Returns false for other keys under the lock's prefix: ordinary data, and nested locks.
bool is_contender(const Item& item, const std::string& prefix) {
  return item.lease != 0 && item.key.starts_with(prefix) &&
         names_lease(item.key.substr(prefix.size()), item.lease);
}

Result<ListResult> read_queue(Client& client, const std::string& name, const ContenderSink& sink) {
  ListOptions queue;
  queue.prefix = name + "/";
  queue.limit = 0;
  return client.stream(queue, [&](const Item& item) {
    if (is_contender(item, queue.prefix)) sink({item.key, item.value, item.create_revision});
    return true;
  });
}

// Returns true if `own` is first in the queue.  Otherwise returns when that may have changed.
Result<bool> await_turn(Client& client, const std::string& name, LockContender* own,
                        const ContenderSink& on_wait) {
  LockContender before;
  uint64_t own_token = 0;
  const auto listed = read_queue(client, name, [&](const LockContender& other) {
    if (other.key == own->key) {
      own_token = other.fencing_token;
    } else if (other.fencing_token < own->fencing_token &&
               other.fencing_token > before.fencing_token) {
      before = other;
    }
  });
  if (!listed) return listed.error();
  if (own_token == 0) return Error{ErrorKind::kNotFound, "lease_not_found", "the lease has ended"};
  // The tokens differ if an earlier call created the key.
  if (std::exchange(own->fencing_token, own_token) != own_token) return false;
  if (before.key.empty()) return true;
  if (on_wait) on_wait(before);
  WatchOptions watch;
  watch.key = before.key;
  watch.with_large_values = false;
  watch.from_revision = listed->info.revision + 1;
  const auto end = client.watch(watch, [](const Change&) { return false; });
  if (!end && end.error().code != "compacted") return end.error();
  return false;
}

// This library writes the lease in decimal.
uint64_t own_lease(const LockContender& own) {
  return sdk::parse_number<uint64_t>(own.key.substr(own.key.rfind('/') + 1)).value_or(0);
}

// A lock waits out the refusals of a proxy.
class Persistence {
 public:
  explicit Persistence(Caller& caller) : caller_(caller), before_(caller.is_persistent()) {
    caller.set_persistent(true);
  }
  ~Persistence() { caller_.set_persistent(before_); }
  Persistence(const Persistence&) = delete;
  Persistence& operator=(const Persistence&) = delete;

 private:
  Caller& caller_;
  const bool before_;
};

}  // namespace

std::vector<Compare> LockContender::guard() const {
  std::vector<Compare> both{Compare::mod_revision(key, fencing_token),
                            Compare::mod_revision(key, own_lease(*this))};
  both[0].target = Compare::Target::kCreateRevision;
  both[1].target = Compare::Target::kLease;
  return both;
}

Error lock_lost(const LockContender& holder) {
  return {ErrorKind::kNotFound, "lease_not_found", "the lock " + holder.key + " is no longer held"};
}

bool is_own(const LockContender& held, const Item& item) {
  return item.lease == own_lease(held) && item.create_revision == held.fencing_token;
}

Result<bool> await_removal(Client& client, const LockContender& held) {
  while (true) {
    const auto page = client.list_page(KeyRange::of_key(held.key));
    if (!page) return page.error();
    if (page->items.empty() || !is_own(held, page->items.front())) return true;
    WatchOptions own;
    own.key = held.key;
    own.from_revision = page->info.revision + 1;
    const auto end = client.watch(own, [&](const Change& change) {
      return change.kind != ChangeKind::kDelete && is_own(held, change.item);
    });
    if (end) return true;
    if (end.error().code != "compacted") return end.error();
  }
}

Result<LockContender> Client::lock(const std::string& name, uint64_t lease, std::string_view value,
                                   const ContenderSink& on_wait) {
  if (lease == 0) return invalid_argument("a lock needs a lease: call grant_lease() first");
  LockContender own{name + "/" + std::to_string(lease), std::string(value)};
  const Persistence persistence(impl_->caller());
  const auto joined = put(own.key, value, {}, {lease, {}});
  if (!joined) return joined.error();
  own.fencing_token = joined->revision;
  while (true) {
    const auto is_first = await_turn(*this, name, &own, on_wait);
    if (is_first && *is_first) return own;
    if (is_first) continue;
    if (!is_temporary_failure(is_first.error()) ||
        Clock::now() >= impl_->limits().deadline.value_or(Deadline::max()))
      return is_first.error();
    sleep_unless_cancelled(impl_->limits(), kQueueRetryPause);
  }
}

Result<LockContender> Client::try_lock(const std::string& name, uint64_t lease,
                                       std::string_view value) {
  if (lease == 0) return invalid_argument("a lock needs a lease: call grant_lease() first");
  const std::string key = name + "/" + std::to_string(lease);
  if (const auto joined = put(key, value, {}, {lease, {}}); !joined) return joined.error();
  const auto state = lock_holder(name);
  if (state && state->holder && state->holder->key == key) return *state->holder;
  const auto left = del(key);
  if (!left) return left.error();
  if (!state) return state.error();
  if (left->deleted == 0) return lock_lost({key, {}});
  return Error{ErrorKind::kConditionFailed, "locked", "another client holds the lock"};
}

Result<PutResult> Client::proclaim(const LockContender& holder, std::string_view value) {
  const auto done = txn({holder.guard(),
                         {Operation::put(holder.key, std::string(value), {own_lease(holder), {}})},
                         {}});
  if (!done) return done.error();
  if (!done->succeeded) return lock_lost(holder);
  return PutResult{done->revision, done->info};
}

Result<LockState> Client::lock_holder(const std::string& name) {
  std::optional<LockContender> first;
  const auto listed = read_queue(*this, name, [&](const LockContender& contender) {
    if (!first || contender.fencing_token < first->fencing_token) first = contender;
  });
  if (!listed) return listed.error();
  return LockState{std::move(first), listed->info};
}

}  // namespace kvstore::client
