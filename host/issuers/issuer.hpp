// The current keys of one issuer.
//
// Lifecycle: load(), then start() if the node serves.  The destructor stops the thread.
// Concurrency: [any-thread] after load().
#pragma once

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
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
  void start();

  const IssuerConfig& config() const { return config_; }
  // Returns a set that has the key.  Otherwise it asks for a refresh: UNREACHABLE until one has
  // succeeded, and UNAUTHENTICATED afterwards.
  Result<std::shared_ptr<const KeySet>> keys_with(Bytes key_id);

 private:
  using Clock = std::chrono::steady_clock;

  Result<KeySet> fetch() const;
  void refresh();
  void save();
  void run(const std::stop_token& stop);

  const IssuerConfig config_;
  const std::string data_dir_, file_name_;
  std::string saved_;  // the content of that file; used only by the thread

  std::mutex mutex_;  // guards what follows
  std::condition_variable_any wake_;
  std::shared_ptr<const KeySet> keys_;  // null: none yet
  Clock::time_point due_;               // of the next refresh
  Clock::time_point next_demand_;       // an unknown key causes no earlier refresh
  bool is_demanded_ = false;
  std::string problem_;  // of the last refresh

  std::jthread thread_;
};

}  // namespace kvstore::host::issuers
