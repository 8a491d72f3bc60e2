#include "host/issuers/issuer.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/log.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"
#include "host/issuers/discovery.hpp"
#include "seal/sha256.hpp"

namespace kvstore::host::issuers {
namespace {

// This is how long a withdrawn key may still be accepted.
constexpr std::chrono::minutes kRefreshInterval{5};
// After a failure, for `jwks_file`, and while tokens are refused.
constexpr std::chrono::seconds kShortInterval{10};
// For a key that may be new.  It is shorter than the time for which clients repeat a request.
constexpr std::chrono::seconds kShortestInterval{1};
constexpr size_t kKeyIdsMax = 256;

Result<KeySet> read_key_set(const std::string& path) {
  const Result<std::string> text = read_whole_file(path);
  if (!text) return text.status();
  Result<KeySet> keys = KeySet::parse(*text);
  return keys ? keys : invalid(path + ": " + keys.status().message());
}

}  // namespace

Issuer::Issuer(IssuerConfig config, std::string data_dir)
    : config_(std::move(config)),
      data_dir_(std::move(data_dir)),
      file_name_(layout::kIssuerKeysPrefix + seal::sha256_hex(config_.url).substr(0, 16) +
                 ".json") {}

Status Issuer::load() {
  if (config_.url.empty()) return invalid("url: it is missing");
  if (config_.audience.empty()) return invalid("audience: it is missing");
  if (config_.url.find("/.well-known/") != std::string::npos)
    return invalid("url: it must be the claim 'iss' of the tokens, without /.well-known/");
  const bool has_file = !config_.jwks_file.empty();
  if (has_file && !config_.jwks_url.empty()) return invalid("jwks_url: remove it, or jwks_file");
  if (Status s = has_file ? Status() : check_download(config_); !s.ok()) return s;
  const Result<KeySet> keys =
      read_key_set(has_file ? config_.jwks_file : layout::path(data_dir_, file_name_));
  if (Status s = keys ? keys->check_usable() : keys.status(); !s.ok())
    return has_file ? invalid("jwks_file: " + s.message()) : Status();
  keys_ = std::make_shared<const KeySet>(*keys);
  saved_ = keys->json();
  return Status();
}

void Issuer::start(std::function<void(bool)> report) {
  report_ = std::move(report);
  thread_ = std::jthread(std::bind_front(&Issuer::run, this));
}

Status Issuer::verify(const std::string& token, Bytes key_id) {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<const KeySet> keys = keys_;
  if (keys == nullptr || !keys->has_key(key_id)) return seek_key(key_id);
  lock.unlock();
  if (keys->verifies(token, key_id)) return Status();
  lock.lock();
  refresh_after(kShortInterval);  // the id may stand for a new key
  return {Code::kUnauthenticated,
          "the token has no valid signature of its issuer, with RS256 to RS512 or ES256 to ES512",
          Reason::kInvalidToken};
}

// A refusal is final for the client, so it needs a set that is newer than the first such token.
Status Issuer::seek_key(Bytes key_id) {
  const size_t id = std::hash<Bytes>()(key_id);
  const bool is_unlisted = unlisted_ids_.contains(id);
  if (!is_unlisted && sought_ids_.size() < kKeyIdsMax) sought_ids_.insert(id);
  refresh_after(is_unlisted ? kShortInterval : kShortestInterval);
  if (is_unlisted) {
    return {Code::kUnauthenticated, "the token's 'kid' names no usable key that its issuer lists",
            Reason::kInvalidToken};
  }
  return {Code::kUnreachable,
          problem_.empty() ? "this node is getting the keys of the issuer: try again"
                           : "this node does not have the token's key, and cannot get the keys of "
                             "its issuer: see the node's log"};
}

void Issuer::refresh_after(Clock::duration interval) {
  due_ = std::min(due_, began_ + interval);
  wake_.notify_one();
}

Result<KeySet> Issuer::fetch(const std::stop_token& stop) const {
  if (!config_.jwks_file.empty()) return read_key_set(config_.jwks_file);
  const Result<std::string> text = download_keys(config_, stop);
  return text ? KeySet::parse(*text) : text.status();
}

void Issuer::refresh(const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  began_ = Clock::now();
  due_ = began_ + kRefreshInterval;
  std::set<size_t> sought = std::exchange(sought_ids_, {});
  lock.unlock();
  const Result<KeySet> keys = fetch(stop);
  if (stop.stop_requested()) return;
  lock.lock();
  const std::string problem = (keys ? keys->check_usable() : keys.status()).message();
  const bool has_changed = keys && (keys_ == nullptr || keys_->json() != keys->json());
  if (problem.empty() && (has_changed || !problem_.empty())) {
    KVS_LOG(kInfo, "auth", "has the current keys of the issuer {}", config_.url);
  } else if (problem != problem_) {
    KVS_LOG(kWarn, "auth", "cannot refresh the keys of the issuer {}{}: {}", config_.url,
            !keys && keys_ != nullptr ? ", and keeps the last ones" : "", problem);
  }
  if (problem.empty() != problem_.empty()) report_(!problem.empty());
  problem_ = problem;
  if (has_changed) keys_ = std::make_shared<const KeySet>(*keys);
  if (unlisted_ids_.size() > kKeyIdsMax) unlisted_ids_.clear();
  if (keys) unlisted_ids_.merge(sought);
  if (!problem.empty() || !config_.jwks_file.empty()) refresh_after(kShortInterval);
}

// A directory without the node's identity must stay empty, or it would look like foreign data.
void Issuer::save() {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<const KeySet> keys = keys_;
  lock.unlock();
  if (keys == nullptr || keys->json() == saved_ || !config_.jwks_file.empty()) return;
  if (layout::has(data_dir_, layout::kIdentity) &&
      write_durable_file(data_dir_, file_name_, keys->json()).ok())
    saved_ = keys->json();
}

void Issuer::run(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    std::unique_lock lock(mutex_);
    const bool is_due =
        wake_.wait_for(lock, stop, kShortestInterval, [this] { return Clock::now() >= due_; });
    lock.unlock();
    if (is_due && !stop.stop_requested()) refresh(stop);
    save();
  }
}

}  // namespace kvstore::host::issuers
