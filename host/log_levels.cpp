#include "host/log_levels.hpp"

#include <algorithm>
#include <array>

#include <kvstore/sdk/text/ascii.hpp>

namespace kvstore::host {
namespace {

// In the order of LogLevel.
constexpr std::array<std::string_view, 6> kLevelNames{"trace", "debug", "info",
                                                      "warn",  "error", "off"};

bool is_module(std::string_view name) {
  return !name.empty() && name.find_first_not_of(
                              "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWX"
                              "YZ0123456789-_.") == name.npos;
}

}  // namespace

std::string_view level_name(LogLevel level) {
  return kLevelNames.at(static_cast<size_t>(level));
}

Result<LogLevels> parse_log_levels(std::string_view text) {
  LogLevels levels;
  while (true) {
    std::string_view item = text.substr(0, text.find(','));
    size_t equals = item.find('=');
    std::string_view module = equals == item.npos ? "" : sdk::trim(item.substr(0, equals));
    std::string_view name = sdk::trim(equals == item.npos ? item : item.substr(equals + 1));
    const auto* const found = std::ranges::find(kLevelNames, name);
    if (found == kLevelNames.end() || (equals != item.npos && !is_module(module))) {
      return Status(Code::kInvalid,
                    '"' + std::string(item) +
                        "\" is not a log level; use trace, debug, info, warn, error or "
                        "off, or module=level, separated by commas");
    }
    const auto level = static_cast<LogLevel>(found - kLevelNames.begin());
    if (module.empty()) {
      levels.fallback = level;
    } else {
      levels.modules[std::string(module)] = level;
    }
    if (item.size() == text.size()) return levels;
    text.remove_prefix(item.size() + 1);
  }
}

}  // namespace kvstore::host
