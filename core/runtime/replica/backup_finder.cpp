#include "runtime/replica/backup_finder.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

#include "kv/read/reader.hpp"
#include "wire/backup_status.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr uint64_t kBackupSearchIntervalMs = 10'000;  // agents write their status as often
constexpr uint64_t kBackupStatusKeysMax = 256;
constexpr uint64_t kBackupStatusBytesMax = 64 << 10;
constexpr uint64_t kBackupSearchBytesMax = 1 << 20;
constexpr uint64_t kBackupClockSkewMsMax = 3'600'000;

}  // namespace

// Any user who may write the key can put something else there.
uint64_t BackupFinder::Search::time_in(Bytes value) const {
  if (value.size() > kBackupStatusBytesMax) return 0;
  const auto status = sdk::parse_json<nlohmann::json>(value);
  // A restore brings along the key of the agent that took the backup.
  const auto id = status.find("cluster_id");
  if (id != status.end() && *id != wire::cluster_id_text(cluster)) return 0;
  uint64_t newest = 0;
  for (const char* name : {"base_time_ms", "changes_time_ms"}) {
    const auto time = status.find(name);
    if (time == status.end() || !time->is_number_unsigned()) continue;
    const auto time_ms = time->get<uint64_t>();
    if (time_ms <= wall_ms + kBackupClockSkewMsMax) newest = std::max(newest, time_ms);
  }
  return newest;
}

Result<uint64_t> BackupFinder::Search::run(kv::Store& state) const {
  const Result<std::unique_ptr<kv::View>> view = state.open_view();
  if (!view) return view.status();
  const kv::Range keys{kv::Range::Kind::kPrefix, std::string(wire::kBackupStatusPrefix), {}};
  uint64_t newest = 0;
  const auto add = [&](const kv::ItemView& item) {
    // The lease ends with the agent.  A key without one was copied, as by an import.
    if (item.lease != 0) newest = std::max(newest, time_in(item.value));
    return true;
  };
  const Result<kv::ScanResult> scan =
      kv::scan_items(**view, 0, keys, 0, kBackupStatusKeysMax, kBackupSearchBytesMax, add);
  if (!scan) return scan.status();
  return newest;
}

void BackupFinder::start(kv::Store* state, std::function<void(uint64_t)> report, FatalFn fatal,
                         ThreadPool* pool) {
  worker_.start(
      "kvs-backups", pool,
      [state, report = std::move(report), fatal = std::move(fatal)](std::vector<Search>* searches) {
        const Result<uint64_t> time = searches->back().run(*state);
        if (time) return report(*time);
        if (is_fatal_state_error(time.status().code())) fatal(time.status());
      });
}

void BackupFinder::tick(Clock& clock, const wire::ClusterId& cluster) {
  // Keyspaces search at different moments, so that they need few threads of the pool.
  const uint64_t offset_ms = kBackupSearchIntervalMs * cluster[0] / 256;
  const uint64_t interval = (clock.now_ms() + offset_ms) / kBackupSearchIntervalMs;
  if (std::exchange(last_interval_, interval) != interval) worker_.push({cluster, clock.wall_ms()});
}

}  // namespace kvstore::node::runtime
