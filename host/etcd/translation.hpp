// Collects the keys of the configuration that etcd's flags stand for.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/command_line.hpp"
#include "host/etcd/flags.hpp"
#include "host/json_check.hpp"

namespace kvstore::host::etcd {

// Keeps the first error, so that callers need not check each step.
class Translation {
 public:
  explicit Translation(Flags flags) : flags_(std::move(flags)) {}

  bool has(std::string_view flag) const { return flags_.values.contains(flag); }
  std::string text(std::string_view flag, const std::string& otherwise = "") const;
  bool is_on(std::string_view flag) const { return text(flag) == "true"; }
  std::vector<std::string> list(std::string_view flag, const std::string& otherwise = "") const;
  // These return 0 if the flag is absent or malformed.
  uint64_t number(std::string_view flag);
  uint64_t duration_ms(std::string_view flag, const std::string& value);

  // Sets a key.  An error about its value will name `flag`.
  void set(std::string_view flag, const std::string& key, const Json& value);
  // Sets a key to the text of a flag, if that is present.
  void copy(std::string_view flag, const std::string& key);
  // Both messages follow the name of the flag.
  void warn(std::string_view flag, const std::string& message);
  void fail(std::string_view flag, const std::string& message);

  const Status& status() const { return status_; }
  const Flags& flags() const { return flags_; }
  const std::vector<Preset>& presets() const { return presets_; }

 private:
  std::string source(std::string_view flag) const;

  Flags flags_;
  std::vector<Preset> presets_;
  Status status_;
};

}  // namespace kvstore::host::etcd
