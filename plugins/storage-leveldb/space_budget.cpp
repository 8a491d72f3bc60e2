#include "space_budget.hpp"

#include <algorithm>
#include <cstdlib>
#include <sstream>
#include <utility>

#include <kvstore/sdk/file.hpp>

namespace kvstore::storage_leveldb {
namespace {

// A memtable may take this fraction of the free space, so that level 0 takes less than a quarter.
constexpr uint64_t kFreeBytesPerMemtableByte = 48;
constexpr uint64_t kMemtableBytesMin = 1u << 20;
// Below level 1, a compaction has at most this many tables (ExpandedCompactionByteSizeLimit).
constexpr uint64_t kCompactionTablesMax = 25;

}  // namespace

SpaceBudget::SpaceBudget(leveldb::DB* db, const leveldb::Cache* cache, std::string dir,
                         const Options& options)
    : db_(db), cache_(cache), dir_(std::move(dir)), options_(options) {
  measure();
}

void SpaceBudget::measure() {
  free_bytes_ = sdk::free_bytes(dir_);

  std::string text;
  db_->GetProperty("leveldb.approximate-memory-usage", &text);
  const uint64_t memory = std::strtoull(text.c_str(), nullptr, 10);
  memtable_bytes_ = memory - std::min<uint64_t>(memory, cache_->TotalCharge());

  // After a heading, each row begins with a level, its number of tables and its size in MiB.
  db_->GetProperty("leveldb.stats", &text);
  std::istringstream rows(text);
  uint64_t upper = 0;
  uint64_t all = 0;
  for (std::string row; std::getline(rows, row);) {
    uint64_t level = 0;
    uint64_t tables = 0;
    uint64_t mib = 0;
    if (!(std::istringstream(row) >> level >> tables >> mib)) continue;
    all += mib << 20;
    if (level <= 1) upper += mib << 20;
  }
  upper_bytes_ = upper;
  table_bytes_ = all;
}

uint64_t SpaceBudget::memtable_bytes_max() const {
  return std::min(options_.write_buffer_bytes,
                  std::max(kMemtableBytesMin, free_bytes_ / kFreeBytesPerMemtableByte));
}

uint64_t SpaceBudget::needed_bytes(uint64_t buffered) const {
  const uint64_t unstored = memtable_bytes_ + buffered;
  const uint64_t lower =
      std::min(table_bytes_ + unstored, kCompactionTablesMax * options_.max_file_bytes);
  return unstored + std::max(upper_bytes_ + unstored, lower);
}

}  // namespace kvstore::storage_leveldb
