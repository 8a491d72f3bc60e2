// The current keys of one issuer.
//
// Lifecycle: load(), then start() if the node serves.  The destructor stops the thread.
// Concurrency: [any-thread] after load().
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <thread>

#include "host/config.hpp"
#include "host/issuers/key_set.hpp"

namespace kvstore::host::issuers {

class Issuer {
 public:
  Issuer(IssuerConfig config, std::string data_dir);

  // Checks the settings, and reads `jwks_file` or the saved keys.  It uses no network.
  // Errors start with the name of the setting.
  Status load();
  // Its thread calls `report` with true when refreshes begin to fail, and with false when that
  // ends.
  void start(std::function<void(bool)> report);

  const IssuerConfig& config() const { return config_; }
  // Checks the token's signature.  For an unknown key, it returns UNREACHABLE until a refresh has
  // succeeded, and UNAUTHENTICATED afterwards.
  Status verify(const std::string& token, Bytes key_id);

 private:
  using Clock = std::chrono::steady_clock;

  // These two need the mutex.
  Status seek_key(Bytes key_id);
  void refresh_after(Clock::duration interval);  // from the beginning of the last one

  Result<KeySet> fetch(const std::stop_token& stop) const;
  void refresh(const std::stop_token& stop);
  void save();
  void run(const std::stop_token& stop);

  const IssuerConfig config_;
  const std::string data_dir_, file_name_;
  std::function<void(bool)> report_;
  std::string saved_;  // the content of that file; used only by the thread

  std::mutex mutex_;  // guards what follows
  std::condition_variable_any wake_;
  std::shared_ptr<const KeySet> keys_;  // null: none yet
  Clock::time_point began_, due_;       // the last refresh, and the next one
  // Hashes of unknown keys' ids: those that wait for a refresh, and those that it has not brought.
  std::set<size_t> sought_ids_, unlisted_ids_;
  std::string problem_;  // of the last refresh

  std::jthread thread_;
};

}  // namespace kvstore::host::issuers
