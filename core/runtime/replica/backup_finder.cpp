#include "runtime/replica/backup_finder.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

#include "kv/read/reader.hpp"
#include "wire/backup_status.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kBackupSearchIntervalMs = 10'000;  // agents write their status as often
constexpr uint64_t kBackupAgentsMax = 16;
constexpr uint64_t kBackupStatusBytesMax = 64 << 10;

// Any user who may write the key can put something else there.
uint64_t time_in_status(Bytes value) {
  if (value.size() > kBackupStatusBytesMax) return 0;
  const auto status = sdk::parse_json<nlohmann::json>(value);
  uint64_t newest = 0;
  for (const char* name : {"base_time_ms", "changes_time_ms"}) {
    const auto time = status.find(name);
    if (time != status.end() && time->is_number_unsigned())
      newest = std::max(newest, time->get<uint64_t>());
  }
  return newest;
}

}  // namespace

Result<uint64_t> read_backup_time(kv::View& view) {
  const kv::Range keys{kv::Range::Kind::kPrefix, std::string(wire::kBackupStatusPrefix), {}};
  uint64_t newest = 0;
  const auto add = [&newest](const kv::ItemView& item) {
    // The lease ends with the agent.  A key without one was copied, as by an import.
    if (item.lease != 0) newest = std::max(newest, time_in_status(item.value));
    return true;
  };
  const Result<kv::ScanResult> scan = kv::scan_items(view, 0, keys, 0, kBackupAgentsMax,
                                                     kBackupAgentsMax * kBackupStatusBytesMax, add);
  if (!scan) return scan.status();
  return newest;
}

void BackupFinder::start(kv::Store* state, std::function<void(uint64_t)> report, FatalFn fatal,
                         ThreadPool* pool) {
  worker_.start("kvs-backups", pool,
                [state, report = std::move(report), fatal = std::move(fatal)](auto*) {
                  const Result<std::unique_ptr<kv::View>> view = state->open_view();
                  const Result<uint64_t> time = view ? read_backup_time(**view) : view.status();
                  if (time) return report(*time);
                  if (is_fatal_state_error(time.status().code())) fatal(time.status());
                });
}

void BackupFinder::tick(uint64_t now_ms) {
  if (now_ms < next_ms_) return;
  next_ms_ = now_ms + kBackupSearchIntervalMs;
  worker_.push({});
}

}  // namespace kvstore::node::runtime
