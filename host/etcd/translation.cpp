#include "host/etcd/translation.hpp"

#include <kvstore/sdk/text/duration.hpp>

#include <fmt/format.h>

#include "host/config_checks.hpp"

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
  const auto parsed = sdk::parse_number<uint64_t>(text(flag, "0"));
  if (!parsed)
    fail(flag, fmt::format("must be a whole number without a unit, got {:?}", text(flag)));
  return parsed.value_or(0);
}

uint64_t Translation::duration_ms(std::string_view flag, const std::string& value) {
  const auto parsed = sdk::parse_duration_ms(value, UINT64_MAX);
  if (!parsed)
    fail(flag, fmt::format("invalid duration {:?}; use a value such as 30s or 1h", value));
  return parsed.value_or(0);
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
