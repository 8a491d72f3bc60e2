#include "host/daemon/backup_finder.hpp"

#include <algorithm>
#include <string>

#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

#include "kv/read/reader.hpp"
#include "wire/backup_status.hpp"

namespace kvstore::host {
namespace {

constexpr uint64_t kBackupStatusKeysMax = 2048;
constexpr uint64_t kBackupStatusBytesMax = 64 << 10;
constexpr uint64_t kBackupSearchBytesMax = 1 << 20;
constexpr uint64_t kBackupClockSkewMsMax = 3'600'000;

// Any user who may write the key can put something else there.
void add_time(Bytes value, const wire::ClusterId& own, uint64_t wall_ms, wire::BackupTimes* times) {
  if (value.size() > kBackupStatusBytesMax) return;
  const auto status = sdk::parse_json<nlohmann::json>(value);
  // A restore brings along the key of the agent that took the backup.
  const auto id = status.find("cluster_id");
  if (id != status.end() && !id->is_string()) return;
  uint64_t& newest =
      (*times)[id != status.end() ? id->get<std::string>() : wire::cluster_id_text(own)];
  for (const char* name : {"base_time_ms", "changes_time_ms"}) {
    const auto time = status.find(name);
    if (time == status.end() || !time->is_number_unsigned()) continue;
    const auto time_ms = time->get<uint64_t>();
    if (time_ms <= wall_ms + kBackupClockSkewMsMax) newest = std::max(newest, time_ms);
  }
}

}  // namespace

Result<wire::BackupTimes> find_backup_time(kv::Store& state, const wire::ClusterId& cluster,
                                           uint64_t wall_ms) {
  const Result<std::unique_ptr<kv::View>> view = state.open_view();
  if (!view) return view.status();
  const kv::Range keys{kv::Range::Kind::kPrefix, std::string(wire::kBackupStatusPrefix), {}};
  wire::BackupTimes times;
  const auto add = [&](const kv::ItemView& item) {
    // The lease ends with the agent.  A key without one was copied, as by an import.
    if (item.lease != 0) add_time(item.value, cluster, wall_ms, &times);
    return true;
  };
  const Result<kv::ScanResult> scan =
      kv::scan_items(**view, 0, keys, 0, kBackupStatusKeysMax, kBackupSearchBytesMax, add);
  if (!scan) return scan.status();
  return times;
}

}  // namespace kvstore::host
