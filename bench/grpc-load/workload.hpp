// The workloads.  ../README.md describes them.
#pragma once

#include <cstdint>
#include <string_view>

namespace kvstore::bench {

enum class Operation { kPut, kTxn, kGet, kFirstPage, kPages };

struct Workload {
  std::string_view name;
  Operation operation;
  uint64_t keys;
  uint64_t value_bytes;
  uint64_t connections;
  uint64_t callers;  // calls in flight on all connections together
  uint64_t watchers = 0;
  uint64_t seconds = 60;
};

inline constexpr Workload kWorkloads[] = {
    {"put1", Operation::kPut, 100'000, 256, 1, 1},
    {"put64", Operation::kPut, 100'000, 256, 16, 64},
    {"put256", Operation::kPut, 100'000, 256, 16, 256},
    {"txn4k", Operation::kTxn, 20'000, 4096, 16, 64, 1},
    {"put64k", Operation::kPut, 1000, 65536, 4, 16},
    {"watch100", Operation::kPut, 10'000, 1024, 4, 16, 100},
    {"get64", Operation::kGet, 50'000, 2048, 16, 64},
    {"firstpage", Operation::kFirstPage, 50'000, 2048, 4, 4},
    {"pages", Operation::kPages, 50'000, 2048, 4, 4},
};

}  // namespace kvstore::bench
