// The flags of etcd 3.4 to 3.7, and how kvstore treats them.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace kvstore::host::etcd {

enum class Treatment : uint8_t {
  kUsed,
  kIgnored,    // with a warning
  kRefused,    // the node would not do what the operator relies on
  kForwarded,  // a flag of kvstore-server
};

struct FlagSpec {
  std::string_view name;  // without dashes
  bool is_boolean;
  bool is_number;  // set only for used flags
  Treatment treatment;
  // The meaning of a used flag, why it has no effect, or what to do instead.
  std::string_view note;
  // The value that kvstore fulfils anyway.  It is neither refused nor worth a warning.
  std::string_view neutral;
};

std::span<const FlagSpec> flag_table();
// Also finds a flag under its older name, with "experimental-".  Returns null if it is unknown.
const FlagSpec* find_flag(std::string_view name);

std::string help_text();

}  // namespace kvstore::host::etcd
