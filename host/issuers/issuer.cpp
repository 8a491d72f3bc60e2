#include "host/issuers/issuer.hpp"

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
// After a failure, for `jwks_file`, and between two refreshes that tokens have caused.
constexpr std::chrono::seconds kShortInterval{10};
constexpr std::chrono::seconds kSaveInterval{1};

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
  const bool has_file = !config_.jwks_file.empty();
  if (has_file && !config_.jwks_url.empty()) return invalid("jwks_url: remove it, or jwks_file");
  if (Status s = has_file ? Status() : check_download(config_); !s.ok()) return s;
  const Result<KeySet> keys =
      read_key_set(has_file ? config_.jwks_file : layout::path(data_dir_, file_name_));
  if (!keys) return has_file ? invalid("jwks_file: " + keys.status().message()) : Status();
  keys_ = std::make_shared<const KeySet>(*keys);
  saved_ = keys->json();
  return Status();
}

void Issuer::start() {
  is_demanded_ = true;
  thread_ = std::jthread(std::bind_front(&Issuer::run, this));
}

Result<std::shared_ptr<const KeySet>> Issuer::keys_with(Bytes key_id) {
  const std::lock_guard lock(mutex_);
  if (keys_ != nullptr && keys_->has_key(key_id)) return keys_;
  if (const Clock::time_point now = Clock::now(); now >= next_demand_ && !is_demanded_) {
    next_demand_ = now + kShortInterval;
    is_demanded_ = true;
    wake_.notify_one();
  }
  if (!problem_.empty()) {
    return Status(Code::kUnreachable,
                  "this node does not have the token's key, and cannot get the keys of its issuer: "
                  "see the node's log");
  }
  if (is_demanded_)
    return Status(Code::kUnreachable, "this node is getting the keys of the issuer: try again");
  return Status(Code::kUnauthenticated,
                "the token is signed with a key that its issuer does not list",
                Reason::kInvalidToken);
}

Result<KeySet> Issuer::fetch() const {
  if (!config_.jwks_file.empty()) return read_key_set(config_.jwks_file);
  const Result<std::string> text = download_keys(config_);
  return text ? KeySet::parse(*text) : text.status();
}

void Issuer::refresh() {
  const Result<KeySet> keys = fetch();
  const std::lock_guard lock(mutex_);
  const std::string problem = keys.status().message();
  if (problem != problem_ && !keys) {
    KVS_LOG(kWarn, "auth", "cannot refresh the keys of the issuer {}{}: {}", config_.url,
            keys_ != nullptr ? ", and keeps the last ones" : "", problem);
  } else if (keys && (keys_ == nullptr || keys_->json() != keys->json() || problem != problem_)) {
    KVS_LOG(kInfo, "auth", "has the current keys of the issuer {}", config_.url);
    keys_ = std::make_shared<const KeySet>(*keys);
  }
  problem_ = problem;
  is_demanded_ = false;
  due_ = Clock::now() + (keys && config_.jwks_file.empty() ? kRefreshInterval : kShortInterval);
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
    const bool is_due = wake_.wait_for(lock, stop, kSaveInterval,
                                       [this] { return is_demanded_ || Clock::now() >= due_; });
    lock.unlock();
    if (is_due && !stop.stop_requested()) refresh();
    save();
  }
}

}  // namespace kvstore::host::issuers
