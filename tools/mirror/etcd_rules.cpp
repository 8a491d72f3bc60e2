#include "mirror/etcd_rules.hpp"

#include <etcd/auth.pb.h>

#include "etcd/auth.hpp"
#include "mirror/etcd_context.hpp"
#include "mirror/etcd_download.hpp"
#include "mirror/etcd_feed.hpp"
#include "mirror/side.hpp"
#include "seal/sha256.hpp"

namespace kvstore::mirror {
namespace {

// The auth revision of an etcd that never had a user or role.
constexpr uint64_t kFirstAuthRevision = 1;
// The pause after a download, as a multiple of its time: if the rules have changed, and if that is
// unknown.
constexpr int kChangedPauseFactor = 4, kBlindPauseFactor = 100;
constexpr std::chrono::seconds kBlindPauseMin{5};
constexpr std::chrono::minutes kMetricsRetryPause{1};

}  // namespace

std::string with_generation(Bytes key, Bytes value) {
  if (!key.starts_with(kv::auth::kUserPrefix)) return std::string(value);
  kv::auth::User user = *kv::auth::decode_user(key, value);
  user.generation = std::max(1U, read_be32(seal::sha256(user.password_hash).data()));
  return encode(user).second;
}

client::Result<EtcdRules> read_etcd_rules(const etcd::File& file, Clock::time_point began) {
  EtcdRules rules;
  rules.read_at = Clock::now();
  rules.download_time = rules.read_at - began;
  const Result<std::string> revision = file.bolt().get("auth", "authRevision");
  const Result<std::string> version = file.bolt().get("cluster", "clusterVersion");
  auto records = etcd::read_auth_records(file, &rules.problem);
  for (const Status& s : {revision.status(), version.status(), records.status()}) {
    if (!s.ok()) return refusal("the standby's users cannot follow those of etcd: " + s.message());
  }
  rules.revision = revision->empty() ? kFirstAuthRevision : read_be64(revision->data());
  // AuthStatus goes through the log, where a member with version 3.4 cannot apply it.
  rules.has_auth_status = *version >= "3.5";
  if (records->empty() && rules.revision > kFirstAuthRevision) {  // all were deleted
    records->push_back(encode(kv::auth::Settings{kv::auth::Mode::kOff, 1, etcd::kNextAuthNumber,
                                                 std::string(seal::Key::random()->bytes())}));
  }
  for (const auto& [key, value] : *records) {
    rules.event.add(key, with_generation(key, value));
    if (key == kv::auth::kSettingsKey)
      rules.is_on = kv::auth::decode_settings(value)->mode == kv::auth::Mode::kOn;
  }
  return rules;
}

Failure EtcdRulesFollower::refresh() {
  const client::Result<bool> is_on = calls_.is_auth_on();
  if (!is_on) return is_on.error();
  const client::Result<uint64_t> revision = read_revision();
  if (!revision) return revision.error();
  const std::optional<EtcdRules>& rules = context_.rules;
  return rules && rules->revision == *revision && rules->is_on == *is_on ? Failure() : download();
}

void EtcdRulesFollower::begin(const kv::MirrorStatus& standby) {
  is_open_ = !standby.auth_on;
  has_secured_ = false;
  has_own_rules_ = standby.peer.own_rules;
  checked_index_ = 0;
  sent_.reset();
}

Failure EtcdRulesFollower::add_to(kv::FeedPage* page, uint64_t revision, uint64_t index) {
  if (has_secured_) return refusal("the standby now needs a login", "mirror_changed");
  const bool is_due = index != checked_index_;
  // This is asked after the page was read: if auth is still off, none of its keys was protected.
  if (is_open_ && (is_due || page->next.revision != revision)) {
    const client::Result<bool> is_on = calls_.is_auth_on();
    if (!is_on) return is_on.error();
    if (*is_on && has_own_rules_) {
      if (!context_.allows_open_standby) return open_standby_refusal();
      is_open_ = false;
    } else if (Failure failed = *is_on ? refresh() : Failure()) {
      return failed;
    }
  }
  if (has_own_rules_) {
    checked_index_ = index;
    return std::nullopt;
  }
  if (Failure failed = is_due ? poll(index) : Failure()) return failed;
  const std::optional<EtcdRules>& rules = context_.rules;
  if (!rules || rules->event.keys.empty() || sent_ == std::pair(rules->revision, rules->is_on))
    return std::nullopt;
  sent_ = {rules->revision, rules->is_on};
  has_secured_ = is_open_ && rules->is_on;
  kv::SystemEvent event = rules->event;
  event.revision = revision;
  event.end = ++page->next.events;
  std::string record;
  kv::append_feed_record(event, &record);
  page->records.insert(0, record);
  return std::nullopt;
}

Failure EtcdRulesFollower::poll(uint64_t index) {
  const std::optional<EtcdRules>& rules = context_.rules;
  // A new feed does not wait, because another process may have sent newer rules than these.
  const auto must_wait = [&](int factor, Clock::duration least) {
    return rules && checked_index_ != 0 &&
           Clock::now() < rules->read_at + std::max(factor * rules->download_time, least);
  };
  if (must_wait(kChangedPauseFactor, {})) return std::nullopt;
  const client::Result<uint64_t> revision = read_revision();
  if (!revision) return revision.error();
  if (*revision == 0 && must_wait(kBlindPauseFactor, kBlindPauseMin)) return std::nullopt;
  if (*revision == 0 && rules) {
    context_.warn(
        "etcd serves no etcd_debugging_auth_revision at /metrics of its client port, so changes "
        "of users arrive late, with periodic snapshots");
  }
  checked_index_ = index;
  return *revision == (rules ? rules->revision : kFirstAuthRevision) ? Failure() : download();
}

Failure EtcdRulesFollower::download() {
  const Clock::time_point began = Clock::now();
  const client::Result<etcd::File> file = download_snapshot(calls_, patience_);
  if (!file) return file.error();
  client::Result<EtcdRules> rules = read_etcd_rules(*file, began);
  if (!rules) return rules.error();
  if (!rules->problem.empty()) context_.warn("not copied to the standby: " + rules->problem);
  context_.rules = std::move(*rules);
  return std::nullopt;
}

// The metric comes first, because etcd 3.4 has nothing else, and because it costs etcd no write.
client::Result<uint64_t> EtcdRulesFollower::read_revision() {
  if (Clock::now() >= next_metrics_) {
    // The metric is that of one member, which a linearizable read brings up to date.
    if (Failure failed = failure_of(read_etcd_header(calls_))) return *failed;
    if (const uint64_t value = calls_.read_metric("etcd_debugging_auth_revision")) return value;
    next_metrics_ = Clock::now() + kMetricsRetryPause;
  }
  if (!context_.rules || !context_.rules->has_auth_status) return uint64_t{0};
  const auto status = calls_.call<etcdserverpb::AuthStatusResponse>(
      "/etcdserverpb.Auth/AuthStatus", etcdserverpb::AuthStatusRequest());
  if (!status) return status.error();
  return status->authrevision();
}

}  // namespace kvstore::mirror
