// The quotas of the namespaces and of the whole store, and their usage, in memory and in the store.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "kv/apply/batch.hpp"
#include "kv/limits.hpp"
#include "kv/records/namespace_records.hpp"

namespace kvstore::kv {

// A transaction calls count() for each key that it changed, and then settle().
class Namespaces {
 public:
  Namespaces(Batch* batch, const Limits& limits) : batch_(*batch), limits_(limits) {}

  Status load(View& view);
  bool empty() const { return all_.empty() && store_.version == 0; }
  size_t size() const { return all_.size(); }
  const StoreUsage& store_usage() const { return store_; }

  // Returns an error only if the store failed.  Other outcomes are in *result.
  Status run(const NamespaceChange& change, CommandResult* result);
  Status run(const StoreQuota& quota);
  // Takes over a record of a standby's source, with its usage.  An empty `value` removes it.
  // Returns the outcome.
  Status adopt(Bytes key, Bytes value);

  // `before` and `after` are the sizes of the value, or nothing if the key does not exist.
  void count(Bytes key, std::optional<uint64_t> before, std::optional<uint64_t> after);
  // Adds the counted changes to the usage and writes it.  If a number grows and is then above its
  // quota, discards them all and returns NO_SPACE with kQuotaExceeded, if it `enforces` quotas.
  Status settle(bool enforces);

 private:
  using Position = std::vector<Namespace>::iterator;
  // The usage of a namespace after the current transaction.
  struct Usage {
    Namespace* of;
    uint64_t keys;
    uint64_t bytes;
  };

  // Returns the namespace that contains the key, or the end.
  Position find(Bytes key);
  Status check_new(Position at, Bytes prefix);
  void add_usage(Namespace* space, Bytes key, std::optional<uint64_t> before,
                 std::optional<uint64_t> after);
  // Counts the existing keys.  Sets *refusal if there are too many, unless it is null.
  Status measure(Namespace* space, Status* refusal);
  void write(const Namespace& space);

  Batch& batch_;
  const Limits limits_;
  std::vector<Namespace> all_;  // ordered by prefix
  StoreUsage store_;
  std::vector<Usage> counted_;
};

}  // namespace kvstore::kv
