#include "host/etcd/translation.hpp"

#include <kvstore/sdk/text/duration.hpp>

#include <fmt/format.h>

#include "host/config_checks.hpp"
#include "host/etcd/go_syntax.hpp"

namespace kvstore::host::etcd {

std::string Translation::text(std::string_view flag, const std::string& otherwise) const {
  return has(flag) ? flags_.values.at(flag).text : otherwise;
}

std::string Translation::source(std::string_view flag) const {
  return has(flag) ? flags_.values.at(flag).source : fmt::format("--{}", flag);
}

std::vector<std::string> Translation::list(std::string_view flag,
                                           const std::string& otherwise) const {
  return sdk::split_addresses(text(flag, otherwise));
}

uint64_t Translation::number(std::string_view flag) {
  const auto parsed = parse_go_integer(text(flag, "0"));
  if (!parsed || parsed->is_negative) {
    fail(flag, fmt::format("must be a whole number without a unit, got {:?}", text(flag)));
    return 0;
  }
  const uint64_t value = parsed->magnitude;
  if (sdk::parse_number<uint64_t>(text(flag)).value_or(value) != value)
    warn(flag, fmt::format("is {}: as in etcd, a leading 0 makes a number octal", value));
  return value;
}

uint64_t Translation::duration_ms(std::string_view flag, const std::string& value) {
  if (const auto ms = sdk::parse_duration_ms(value, UINT64_MAX)) return *ms;
  const auto ns = parse_go_duration_ns(value);
  if (ns && !ns->is_negative) return (ns->magnitude + 999'999) / 1'000'000;
  if (ns) {
    warn(flag, "is negative, which counts as 0");
  } else {
    fail(flag, fmt::format("invalid duration {:?}; use a value such as 30s or 1h", value));
  }
  return 0;
}

void Translation::set(std::string_view flag, const std::string& key, const Json& value) {
  presets_.push_back({source(flag), key, value.dump()});
}

void Translation::copy(std::string_view flag, const std::string& key) {
  if (has(flag)) set(flag, key, text(flag));
}

void Translation::warn(std::string_view flag, const std::string& message) {
  flags_.warnings.push_back(source(flag) + " " + message);
}

void Translation::fail(std::string_view flag, const std::string& message) {
  if (status_.ok()) status_ = bad(source(flag), message);
}

}  // namespace kvstore::host::etcd
