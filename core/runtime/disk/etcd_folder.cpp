#include "runtime/disk/etcd_folder.hpp"

#include <cstdio>
#include <filesystem>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/log.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"

namespace kvstore::node::runtime {

Status check_not_of_etcd(const std::string& data_dir, bool allows_both) {
  const auto has = [&](const char* name) { return layout::has(data_dir, name); };
  if (!has(layout::kEtcdSnapshots) && !has(layout::kEtcdLog)) return Status();
  if (!has(layout::kIdentity) && !has(layout::kRestoreSnapshot)) {
    return {Code::kIncompatible,
            fmt::format("{0} is a data directory of etcd, and was left unchanged. To migrate it, "
                        "run 'etcdctl snapshot save FILE' once, and stop all members. On each, "
                        "run 'kvstore-client snapshot restore FILE --data-dir {0} --set-aside'. "
                        "See 'In place' in docs/operate/from-etcd.md",
                        data_dir)};
  }
  if (allows_both) return Status();
  return {
      Code::kIncompatible,
      fmt::format("{} has data of both etcd and kvstore, and was left unchanged. To continue "
                  "with kvstore's, start once with --set set_etcd_data_aside=true. To use etcd's, "
                  "migrate again; see 'In place' in docs/operate/from-etcd.md",
                  data_dir)};
}

Status set_etcd_folder_aside(const std::string& data_dir) {
  const std::string folder = layout::path(data_dir, layout::kEtcdFolder);
  std::error_code ignored;
  if (!std::filesystem::is_directory(folder, ignored)) return Status();
  const sdk::Fd database(
      ::open(layout::path(data_dir, layout::kEtcdDatabase).c_str(), O_RDONLY | O_CLOEXEC));
  if (database.get() >= 0 && ::flock(database.get(), LOCK_SH | LOCK_NB) != 0)
    return {Code::kBusy, fmt::format("etcd is using {}: stop it first", folder)};
  std::string aside;
  for (int number = 1; aside.empty() || std::filesystem::exists(aside, ignored); ++number)
    aside = fmt::format("{}.etcd-{}", folder, number);
  if (std::rename(folder.c_str(), aside.c_str()) != 0) return io_error("cannot rename", folder);
  KVS_LOG(kWarn, "server", "moved etcd's data to {}; kvstore does not have its writes", aside);
  return Status();
}

void keep_etcd_out(const std::string& data_dir) {
  const std::string path = layout::path(data_dir, layout::kEtcdFolder);
  std::error_code ignored;
  if (std::filesystem::is_regular_file(path, ignored)) return;
  ::rmdir(path.c_str());  // succeeds only if it is empty
  const Status status =
      std::filesystem::exists(path, ignored)
          ? Status(Code::kConflict, path + " exists; set_etcd_data_aside renames it")
          : write_durable_file(data_dir, layout::kEtcdFolder, layout::kEtcdGuardText);
  if (!status.ok())
    KVS_LOG(kWarn, "server", "etcd could start on this data directory: {}", status.message());
}

}  // namespace kvstore::node::runtime
