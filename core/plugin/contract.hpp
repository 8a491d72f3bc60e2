// Detection and reporting of violations of the ABI contract.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>

#include <kvstore/abi/host.h>
#include <kvstore/abi/log.h>

#include "base/assert.hpp"
#include "plugin/metric.hpp"

namespace kvstore::plugin {

// Reports the contract violations of one plugin instance. [any-thread]
class Contract {
 public:
  // `host` must outlive this object.
  Contract(const kvs_host* host, const std::string& plugin, const char* interface);

  // Logs "<plugin> <interface>.<call>: <what>" at PLUGIN_BUG, counts it, writes it into `err` and
  // returns KVS_E_INTERNAL.
  kvs_status plugin_bug(kvs_error* err, const char* call, const std::string& what) const;

  // Returns `status`, or reports a bug if the ABI does not define it or `err` is malformed.
  kvs_status check_status(const char* call, kvs_status status, kvs_error* err) const;
  // Returns `status`, or reports a bug if the call succeeded without returning a handle.
  kvs_status check_handle(const char* call, kvs_status status, const void* handle,
                          kvs_error* err) const;

 private:
  const kvs_host* host_;
  std::string prefix_;  // "<plugin> <interface>."
  Metric bugs_;
};

// Returns whether the ABI defines this status.
bool known_status(kvs_status status);
// Environment errors poison the instance that returned them: later writes must keep failing.
bool poisons(kvs_status status);

// Returns why no log can be in this state, or "" if it is valid.
std::string log_state_violation(const kvs_log_state& state);

// "(term, index)", for reports.
std::string id_text(const kvs_log_id& id);

inline bool valid_slice(const kvs_slice* s) {
  return s != nullptr && (s->data != nullptr || s->len == 0);
}

// Asserts that functions tagged for one thread never overlap.
class Exclusive {
 public:
  class Scope {
   public:
    explicit Scope(Exclusive& owner) : owner_(owner) { KVS_ASSERT(!owner_.busy_.exchange(true)); }
    ~Scope() { owner_.busy_ = false; }
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;

   private:
    Exclusive& owner_;
  };
  bool busy() const { return busy_; }

 private:
  std::atomic<bool> busy_{false};
};

}  // namespace kvstore::plugin
