// The reference model of a state, which plugins are compared with.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include <kvstore/abi/state.h>

#include "log_model.hpp"

namespace kvstore::check {

struct Op {
  uint32_t kind = KVS_KV_PUT;
  uint32_t table = 0;
  std::string key;
  std::string value;
  // Says that the last bytes of a put's value are the value of another key.  A plugin that has
  // APPEND_STORED gets that instead of the bytes.
  struct Suffix {
    uint32_t table;
    std::string key;
    size_t bytes;
  };
  std::optional<Suffix> suffix = {};
};
inline Op put(std::string key, std::string value, uint32_t table = 0) {
  return {KVS_KV_PUT, table, std::move(key), std::move(value)};
}
inline Op del(std::string key, uint32_t table = 0) {
  return {KVS_KV_DELETE, table, std::move(key), ""};
}
inline Op del_range(std::string begin, std::string end, uint32_t table = 0) {
  return {KVS_KV_DELETE_RANGE, table, std::move(begin), std::move(end)};
}

// One write.
struct Batch {
  std::vector<Op> ops;
  kvs_log_id at{};
  std::string meta;
  bool sync = false;
  uint32_t other_flags = 0;  // added to its flags
};

struct StateModel {
  using Table = std::map<std::string, std::string>;  // std::string compares as unsigned bytes
  std::array<Table, KVS_STATE_TABLES> tables;
  kvs_log_id applied{};
  std::string meta;

  void apply(const Batch& batch);
  std::optional<std::string> get(const std::string& key, uint32_t table = 0) const {
    return tables[table].contains(key) ? std::optional(tables[table].at(key)) : std::nullopt;
  }
};

// Describes the difference, or returns "".
std::string difference(const StateModel& expected, const StateModel& found);

}  // namespace kvstore::check
