#include "runtime/data_dir/damage_mark.hpp"

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>

#include <fmt/format.h>

#include "base/log.hpp"
#include "runtime/data_dir/durable_file.hpp"

namespace kvstore::node::runtime {
namespace {
constexpr const char* kDamageMarkName = "DAMAGED";
constexpr const char* kSalvagedText =
    "it was started with the file SALVAGE, so its state may have uncommitted writes";
}  // namespace

Result<bool> is_salvage_requested(const std::string& data_dir) {
  const std::string path = data_dir + "/SALVAGE";
  std::error_code error;
  const bool exists = std::filesystem::exists(path, error);
  if (error) return Status(Code::kIo, fmt::format("cannot access {}: {}", path, error.message()));
  return exists;
}

Status mark_salvaged(const std::string& data_dir) {
  return write_durable_file(data_dir, kDamageMarkName, std::string(kSalvagedText) + "\n");
}

void mark_damaged(const std::string& data_dir, const Status& why) {
  Status written = write_durable_file(data_dir, kDamageMarkName, why.message() + "\n");
  if (!written.ok())
    KVS_LOG(kError, "server", "cannot mark the data directory as damaged: {}", written.message());
}

Status check_not_damaged(const std::string& data_dir, bool salvages) {
  errno = 0;
  std::ifstream in(data_dir + "/" + kDamageMarkName);
  if (!in.is_open()) {
    if (errno == ENOENT) return Status();
    return {Code::kIo,
            fmt::format("cannot read {}/{}: {}", data_dir, kDamageMarkName, std::strerror(errno))};
  }
  std::string why(std::istreambuf_iterator<char>(in), {});
  while (!why.empty() && why.back() == '\n') why.pop_back();
  if (why == kSalvagedText) {
    if (salvages) return Status();
    return {Code::kCorrupt,
            fmt::format("{0} cannot rejoin its cluster, because {1}. To save a snapshot, create "
                        "{0}/SALVAGE again; to reuse the node, empty the directory",
                        data_dir, why),
            Reason::kMarkedDamaged};
  }
  return {Code::kCorrupt,
          fmt::format("{} was found damaged ({}); {}", data_dir, why, rebuild_advice(data_dir)),
          Reason::kMarkedDamaged};
}

std::string rebuild_advice(const std::string& data_dir) {
  return fmt::format(
      "to rebuild the node from its peers, remove it from the cluster (DELETE "
      "/api/v1/cluster/nodes/NAME), empty {} and add it again. Keep a copy of the directory until "
      "you have checked that the other members have all data",
      data_dir);
}

}  // namespace kvstore::node::runtime
