#include "salvage.hpp"

#include <filesystem>
#include <set>

#include <kvstore/sdk/file.hpp>

#include "env.hpp"
#include "torn_tail.hpp"

namespace kvstore::storage_leveldb {
namespace {

namespace fs = std::filesystem;

std::set<fs::path> files_in(const fs::path& dir, const char* extension) {
  std::set<fs::path> files;
  std::error_code is_absent;
  for (const fs::directory_entry& entry : fs::directory_iterator(dir, is_absent)) {
    if (entry.path().extension() == extension) files.insert(entry.path());
  }
  return files;
}

// The writes that remain must be a prefix, so nothing may follow the first damaged record.
void cut_write_ahead_files(const std::string& dir) {
  bool is_cut = false;
  for (const fs::path& file : files_in(dir, ".log")) {
    const uintmax_t bytes = fs::file_size(file);
    if (is_cut) fs::resize_file(file, 0);
    truncate_torn_tail(file, /*synced_bytes=*/0);
    is_cut = is_cut || fs::file_size(file) != bytes;
  }
}

// LevelDB names one missing table, and only in the text of its error.  Returns "" for other errors.
std::string missing_table(const leveldb::Status& status) {
  const std::string text = status.ToString(), lead = " missing files; e.g.: ";
  const size_t at = text.find(lead);
  return at == std::string::npos ? "" : text.substr(at + lead.size());
}

// A rebuilt MANIFEST has all tables in level 0, where a lookup can meet an older version first.
// The compaction puts them in order.
leveldb::Status rebuild_manifest(const leveldb::Options& options, const std::string& dir,
                                 leveldb::DB** db) {
  leveldb::Status status = leveldb::RepairDB(dir, options);
  if (status.ok() && !files_in(dir + "/lost", ".ldb").empty())
    status = leveldb::Status::Corruption(dir, "both the MANIFEST and a table are damaged");
  if (status.ok()) status = leveldb::DB::Open(options, dir, db);
  if (!status.ok()) return status;
  (*db)->CompactRange(nullptr, nullptr);
  return (*db)->Write({}, nullptr);  // reports a failed compaction
}

}  // namespace

leveldb::Status open_damaged(const leveldb::Options& options, const std::string& dir,
                             leveldb::DB** db) {
  cut_write_ahead_files(dir);
  // With a MANIFEST that ends early, LevelDB would open an old version and delete the newer tables.
  if (!SafeEnv::has_whole_manifest(dir)) return rebuild_manifest(options, dir, db);
  for (;;) {
    leveldb::Status status = leveldb::DB::Open(options, dir, db);
    const std::string table = missing_table(status);
    if (table.empty() || fs::exists(table)) return status;
    sdk::Fd::open(table, O_WRONLY | O_CREAT);
  }
}

}  // namespace kvstore::storage_leveldb
