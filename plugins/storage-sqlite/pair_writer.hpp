// Writes and deletes the pairs of a state database.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sqlite.hpp"

namespace kvstore::storage_sqlite {

// Returns the checksum of a pair.
uint64_t pair_sum(uint64_t table, std::string_view key, std::string_view value);

// Keeps the tables kv and large consistent: each row of large belongs to exactly one row of kv.
// Lifecycle: the connection must outlive this object.  Call its methods inside a transaction.
// Concurrency: not thread-safe.
class PairWriter {
 public:
  explicit PairWriter(Connection& connection);

  void put(uint64_t table, std::string_view key, std::string_view value);
  void erase(uint64_t table, std::string_view key);
  // An empty `end` means the end of the table.
  void erase_range(uint64_t table, std::string_view begin, std::string_view end);

 private:
  // The statements that delete the pairs that match a condition.
  struct RangeDelete {
    RangeDelete(Connection& connection, const std::string& condition);
    Statement large_values, pairs;
  };

  void put_large(uint64_t table, std::string_view key, std::string_view value);
  // Deletes the pair if its value is large.
  void erase_large(uint64_t table, std::string_view key);
  // Returns the pair's row in table large, if it has one.
  std::optional<uint64_t> large_id(uint64_t table, std::string_view key);

  Connection& connection_;
  // These two leave a pair with a large value unchanged, so small pairs need no separate lookup.
  Statement put_small_, delete_small_;
  Statement select_reference_, put_reference_, delete_reference_;
  Statement put_large_, delete_large_;
  RangeDelete delete_between_, delete_from_;
};

}  // namespace kvstore::storage_sqlite
