// The workloads.  ../README.md describes them.
#pragma once

#include <cstdint>
#include <string_view>

namespace kvstore::bench {

enum class Operation { kPut, kTxn, kGet, kFirstPage, kPages, kCount };

struct Workload {
  std::string_view name;
  Operation operation;
  uint64_t keys;
  uint64_t value_bytes;
  uint64_t connections;
  uint64_t callers;  // calls in flight on all connections together
  uint64_t watchers = 0;
  uint64_t rate = 0;  // calls per second; 0: each caller sends the next call at once
  uint64_t page_keys = 500;
  uint64_t later_puts = 0;  // after the revision that the lists read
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
    {"txn300", Operation::kTxn, 20'000, 4096, 16, 64, 1, 300},
    {"get1000", Operation::kGet, 50'000, 2048, 16, 64, 0, 1000},
    {"oldpages", Operation::kPages, 50'000, 2048, 1, 1, 0, 0, 500, 200'000},
    {"hotpage", Operation::kPages, 100, 870, 1, 1, 0, 0, 100, 200'000},
    {"nodepage", Operation::kPages, 10'000, 55'000, 1, 1, 0, 0, 10'000},
    {"podpages", Operation::kPages, 10'000, 20'000, 3, 3, 0, 0, 10'000},
    {"count", Operation::kCount, 500'000, 1000, 1, 1},
};

}  // namespace kvstore::bench
