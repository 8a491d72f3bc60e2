// Opens logs and states as the host does.
#pragma once

#include <string>

#include "kit/kit.hpp"

namespace kvstore::check {

// The content of the host's marker file in the directories of this program.
inline constexpr std::string_view kMarkerText = "kvstore-plugin-check\n";

// Creates `dir` with the host's marker file, unless that exists.
void prepare_directory(const std::string& dir);

// Returns `flags` without KVS_STORAGE_CREATE if `dir` already holds an instance.
uint32_t flags_for(const std::string& dir, uint32_t flags);

// The argument of open().  As in the host, the slices are not NUL-terminated.
class OpenOptions {
 public:
  // With KVS_STORAGE_CREATE, also prepares the directory.
  OpenOptions(const std::string& dir, const std::string& config, uint32_t flags);
  OpenOptions(const OpenOptions&) = delete;
  OpenOptions& operator=(const OpenOptions&) = delete;
  // Overwrites the text, which the plugin has only borrowed.
  ~OpenOptions();

  const kvs_storage_options& get() const { return options_; }

 private:
  std::string text_;
  kvs_storage_options options_{};
};

// Each returns the status of open(), and stores its message in *message if that is not null.
kvs_status open_log(const Plugin& plugin, const std::string& dir, const std::string& config,
                    uint32_t flags, kvs_log** out, std::string* message = nullptr);
kvs_status open_state(const Plugin& plugin, const std::string& dir, const std::string& config,
                      uint32_t flags, kvs_state** out, std::string* message = nullptr);

// Owns an open log or state, and closes it on destruction.  `kOpen` is open_log or open_state.
template <typename Api, typename Handle, auto kOpen>
class InstanceDriver {
 public:
  InstanceDriver(const InstanceDriver&) = delete;
  InstanceDriver& operator=(const InstanceDriver&) = delete;

  const Api& api() const { return *api_; }
  Handle* handle() { return handle_; }
  const std::string& dir() const { return dir_; }

  void close() {
    if (handle_ != nullptr) api_->close(handle_);
    handle_ = nullptr;
  }
  // Closes and opens again, without CREATE.  Nothing happens if the plugin does not persist.
  void reopen() {
    if (!context_.persists) return;
    close();
    open("open after a clean close", 0);
  }

 protected:
  // Opens the instance in `dir`.  A relative path is resolved against the case's directory.
  // KVS_STORAGE_CREATE is passed only if `dir` holds no instance yet.
  InstanceDriver(Context& context, const Api* api, const std::string& dir, uint32_t flags)
      : api_(api), context_(context), dir_(dir[0] == '/' ? dir : context.sub(dir)) {
    flags = flags_for(dir_, flags);
    open(flags != 0 ? "open with CREATE" : "open without CREATE", flags);
  }
  // Takes over an open instance, which cannot be reopened.
  InstanceDriver(Context& context, const Api* api, Handle* handle)
      : api_(api), handle_(handle), context_(context) {}
  ~InstanceDriver() { close(); }

  const Api* api_;
  Handle* handle_ = nullptr;

 private:
  void open(const char* call, uint32_t flags) {
    std::string message;
    const kvs_status status =
        kOpen(context_.plugin, dir_, context_.config, flags, &handle_, &message);
    expect_ok(call, status, message);
  }

  Context& context_;
  std::string dir_;
};

// Opens an instance of the kind under test, and closes it at once.
kvs_status try_open(const Context& c, const std::string& dir, uint32_t flags,
                    std::string* message = nullptr);

// True for the statuses that poison an instance.
inline bool is_environment_error(kvs_status status) {
  return status <= KVS_E_NO_MEMORY && status >= KVS_E_INTERNAL;
}

// Flags that no function knows, in low and high bits.
inline constexpr uint32_t kUnknownFlags[] = {1u << 3, 1u << 7, 1u << 15, 1u << 16, 1u << 31};

// "0x80"
std::string show_flags(uint32_t flags);

}  // namespace kvstore::check
