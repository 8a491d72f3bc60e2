// Cases about opening: finding, creating and rejecting directories.
// Method: open in prepared directories and look at the status, the message and what is left.
#include <filesystem>

#include "log_driver.hpp"
#include "plugin_file.hpp"
#include "state_driver.hpp"

namespace kvstore::conformance {
namespace {

namespace fs = std::filesystem;

kvs_status try_log(Context& c, const std::string& dir, uint32_t flags, std::string* message) {
  kvs_log* log = nullptr;
  const kvs_status status = open_log(*c.plugin, dir, c.config, flags, &log, message);
  if (status == KVS_OK) c.plugin->log()->close(log);
  return status;
}

kvs_status try_state(Context& c, const std::string& dir, uint32_t flags, std::string* message) {
  kvs_state* state = nullptr;
  const kvs_status status = open_state(*c.plugin, dir, c.config, flags, &state, message);
  if (status == KVS_OK) c.plugin->state()->close(state);
  return status;
}

using TryOpen = kvs_status (*)(Context&, const std::string&, uint32_t, std::string*);

// Runs a check for each interface that the plugin offers.
template <typename Fn>
void for_each_interface(Context& c, Fn&& fn) {
  if (c.plugin->log() != nullptr) fn(&try_log, "log");
  if (c.plugin->state() != nullptr) fn(&try_state, "state");
}

void empty_without_create(Context& c) {
  for_each_interface(c, [&](TryOpen open, const std::string& name) {
    const std::string dir = c.sub(name);
    fs::create_directory(dir);
    std::string message;
    const kvs_status status = open(c, dir, 0, &message);
    KIT_CHECK_MSG(status == KVS_E_NOT_FOUND || status == KVS_E_CORRUPT, status_name(status));
  });
}

void reopen_of_unused(Context& c) {
  for_each_interface(c, [&](TryOpen open, const std::string& name) {
    std::string message;
    KIT_STATUS(KVS_OK, open(c, c.sub(name), KVS_STORAGE_CREATE, &message));
    KIT_STATUS(KVS_OK, open(c, c.sub(name), 0, &message));
  });
}

void unknown_flag_is_refused(Context& c) {
  for_each_interface(c, [&](TryOpen open, const std::string& name) {
    std::string message;
    KIT_CHECK(open(c, c.sub(name), KVS_STORAGE_CREATE | 0x40000000u, &message) != KVS_OK);
  });
}

}  // namespace

std::vector<Case> open_cases() {
  return {
      {"open-empty-without-create-is-not-found",
       "Without CREATE an empty directory is NOT_FOUND or CORRUPT.", Needs::kAny, false,
       empty_without_create},
      {"reopen-of-unused-instance", "A created instance opens again although nothing was written.",
       Needs::kAny, true, reopen_of_unused},
      {"open-unknown-flag-is-refused", "An unknown flag of open is refused.", Needs::kAny, true,
       unknown_flag_is_refused},
  };
}

}  // namespace kvstore::conformance
