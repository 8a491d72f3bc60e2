#include "instance.hpp"

#include <cstdio>
#include <filesystem>
#include <fstream>

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

namespace kvstore::check {
namespace {

template <typename Table, typename Handle>
kvs_status open_instance(const Table& table, const OpenOptions& options, Handle** out,
                         std::string* message) {
  kvs_error err = sdk::make_error();
  Handle* const before = *out;
  const kvs_status status = table.open(test_host(), &options.get(), out, &err);
  if (message != nullptr) *message = message_of(err);
  KIT_REQUIRE(status == KVS_OK || *out == before,
              "open returned " + status_name(status) + " but changed *out");
  return status;
}

}  // namespace

void prepare_directory(const std::string& dir) {
  const std::string marker = dir + "/" KVS_STORAGE_MARKER;
  if (std::filesystem::exists(marker)) return;
  std::filesystem::create_directories(dir);
  std::ofstream(marker) << kMarkerText;
}

uint32_t flags_for(const std::string& dir, uint32_t flags) {
  std::error_code missing;
  for (const auto& entry : std::filesystem::directory_iterator(dir, missing)) {
    if (entry.path().filename() != KVS_STORAGE_MARKER) return flags & ~uint32_t{KVS_STORAGE_CREATE};
  }
  return flags;
}

OpenOptions::OpenOptions(const std::string& dir, const std::string& config, uint32_t flags)
    : text_(dir + "-" + config + "-not-terminated") {
  if ((flags & KVS_STORAGE_CREATE) != 0) prepare_directory(dir);
  const std::string_view text = text_;
  options_.struct_size = sizeof options_;
  options_.flags = flags;
  options_.data_dir = sdk::slice(text.substr(0, dir.size()));
  options_.config_json = sdk::slice(text.substr(dir.size() + 1, config.size()));
}

OpenOptions::~OpenOptions() {
  for (char& c : text_) *static_cast<volatile char*>(&c) = '\0';
}

kvs_status open_log(const Plugin& plugin, const std::string& dir, const std::string& config,
                    uint32_t flags, kvs_log** out, std::string* message) {
  return open_instance(*plugin.log, OpenOptions(dir, config, flags), out, message);
}

kvs_status open_state(const Plugin& plugin, const std::string& dir, const std::string& config,
                      uint32_t flags, kvs_state** out, std::string* message) {
  const kvs_status status =
      open_instance(*plugin.state, OpenOptions(dir, config, flags), out, message);
  if (status == KVS_OK && plugin.upgrades && KVS_HAS(plugin.state, upgrade))
    plugin.state->upgrade(*out);
  return status;
}

kvs_status try_open(const Context& c, const std::string& dir, uint32_t flags,
                    std::string* message) {
  kvs_log* log = nullptr;
  kvs_state* state = nullptr;
  const kvs_status status = c.kind == kLog
                                ? open_log(c.plugin, dir, c.config, flags, &log, message)
                                : open_state(c.plugin, dir, c.config, flags, &state, message);
  if (log != nullptr) c.plugin.log->close(log);
  if (state != nullptr) c.plugin.state->close(state);
  return status;
}

std::string show_flags(uint32_t flags) {
  char text[16];
  std::snprintf(text, sizeof text, "%#x", flags);
  return text;
}

}  // namespace kvstore::check
