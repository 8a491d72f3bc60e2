#include "data_dir/damage_mark.hpp"

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstring>
#include <fstream>
#include <mutex>
#include <vector>

#include <fmt/format.h>

#include "base/log.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/identity_file.hpp"
#include "wire/old_data.hpp"

namespace kvstore::node::runtime {
namespace {

namespace fs = std::filesystem;

constexpr const char* kRepairMarkName = "REPAIR";
constexpr const char* kSalvagedText =
    "it was started with the file SALVAGE, so its state may have uncommitted writes";
// There may be no peers left to rebuild the node from.
constexpr const char* kSalvageAdvice = "try another node";
constexpr const char* kMarkedSalvageAdvice = "try another node, or --salvage-damaged";

// Returns the prefix that in_keyspace() gave to `cause`, or "" if it concerns the whole node.
std::string scope_of(const std::string& cause) {
  return cause.starts_with("keyspace '") ? cause.substr(0, cause.find(':') + 2) : "";
}

// Returns the lines of the file DAMAGED. The list is empty only if the file is missing.
Result<std::vector<std::string>> read_causes(const std::string& data_dir) {
  const std::string path = data_dir + "/" + kDamageMarkName;
  std::vector<std::string> causes;
  errno = 0;
  std::ifstream in(path);
  if (!in.is_open()) {
    if (errno == ENOENT) return causes;
    return Status(Code::kIo, fmt::format("cannot read {}: {}", path, std::strerror(errno)));
  }
  for (std::string line; std::getline(in, line);) {
    if (!line.empty()) causes.push_back(line);
  }
  if (causes.empty()) causes.emplace_back("for an unknown reason");
  return causes;
}

// Keeps only the first damage in each scope, because later errors usually follow from it.
Status add_cause(const std::string& data_dir, std::string cause) {
  static std::mutex mutex;
  const std::lock_guard lock(mutex);
  const Result<std::vector<std::string>> causes = read_causes(data_dir);
  if (!causes) return causes.status();
  std::ranges::replace(cause, '\n', ' ');
  std::string text;
  for (const std::string& known : *causes) {
    if (known == cause || (known != kSalvagedText && scope_of(known) == scope_of(cause)))
      return Status();
    text += known + "\n";
  }
  return write_durable_file(data_dir, kDamageMarkName, text + cause + "\n");
}

}  // namespace

// REPAIR comes first, because it means nothing alone.  An old one must not apply to new damage.
Status mark_for_repair(const std::string& folder, const std::string& cause, bool is_allowed) {
  Status status;
  if (is_allowed) {
    status =
        write_durable_file(folder, kRepairMarkName, fmt::format("{:016x}\n", make_node_id().value));
  } else if (is_repair_requested(folder)) {
    status = remove_durable_file(folder, kRepairMarkName);
  }
  return status.ok() ? add_cause(folder, cause) : status;
}

bool is_repair_requested(const std::string& folder) {
  std::error_code ignored;
  return fs::exists(fs::path(folder) / kRepairMarkName, ignored);
}

Result<raft::NodeId> read_successor_id(const std::string& folder) {
  const std::string path = folder + "/" + kRepairMarkName;
  const Result<std::string> text = read_whole_file(path);
  if (!text) return text.status();
  raft::NodeId id;
  std::from_chars(text->data(), text->data() + text->size(), id.value, 16);
  if (!id || is_provisional(id)) return corrupt(path + " is damaged");
  return id;
}

Result<std::string> damage_of(const std::string& folder) {
  const Result<std::vector<std::string>> causes = read_causes(folder);
  if (!causes) return causes.status();
  return causes->empty() ? "" : causes->front();
}

Status not_repaired(const std::string& reason) {
  return {Code::kConflict, "it is not repaired automatically, because " + reason};
}

Result<bool> is_salvage_requested(const std::string& data_dir) {
  const std::string path = data_dir + "/SALVAGE";
  std::error_code error;
  const bool exists = std::filesystem::exists(path, error);
  if (error) return Status(Code::kIo, fmt::format("cannot access {}: {}", path, error.message()));
  return exists;
}

Status mark_salvaged(const std::string& data_dir) {
  return mark_for_repair(data_dir, kSalvagedText, /*is_allowed=*/false);
}

void mark_damaged(const std::string& data_dir, const Status& why) {
  Status written = mark_for_repair(data_dir, why.message(), /*is_allowed=*/false);
  if (!written.ok())
    KVS_LOG(kError, "server", "cannot mark the data directory as damaged: {}", written.message());
}

Status check_not_damaged(const std::string& data_dir, bool salvages) {
  const Result<std::vector<std::string>> causes = read_causes(data_dir);
  if (!causes) return causes.status();
  const auto of_node = std::ranges::find_if(*causes, [](const std::string& cause) {
    return cause != kSalvagedText && scope_of(cause).empty();
  });
  const bool can_salvage = of_node == causes->end();
  if (causes->empty() || (salvages && can_salvage)) return Status();
  if (can_salvage && std::ranges::count(*causes, kSalvagedText) != 0) {
    return {Code::kCorrupt,
            fmt::format("{0} cannot rejoin its cluster, because {1}. To save a snapshot, create "
                        "{0}/SALVAGE again; to reuse the node, empty the directory{2}",
                        data_dir, kSalvagedText, wire::kHowToEmpty),
            Reason::kMarkedDamaged};
  }
  const std::string& why = can_salvage ? causes->front() : *of_node;
  return {Code::kCorrupt,
          fmt::format("{} was found damaged ({}); {}", data_dir, why,
                      salvages ? kMarkedSalvageAdvice : rebuild_advice(data_dir)),
          Reason::kMarkedDamaged};
}

Status check_keyspace_not_damaged(const std::string& data_dir, const std::string& keyspace) {
  const Result<std::vector<std::string>> causes = read_causes(data_dir);
  if (!causes) return causes.status();
  const std::string scope = fmt::format("keyspace '{}': ", keyspace);
  const auto found = std::ranges::find(*causes, scope, scope_of);
  if (found == causes->end()) return Status();
  return corrupt(fmt::format("{}/{} lists it, so it needs --salvage-damaged: {}", data_dir,
                             kDamageMarkName, found->substr(scope.size())));
}

std::string rebuild_advice(const std::string& data_dir) {
  const Result<bool> salvages = is_salvage_requested(data_dir);
  if (salvages && *salvages) return kSalvageAdvice;
  std::error_code ignored;
  const std::string first =
      fs::exists(data_dir + "/replicas", ignored)
          ? "if this node has the only replica of a keyspace, try to salvage that first (see "
            "'Salvaging a replica' in docs/reference/recovery.md); "
          : "";
  return fmt::format(
      "{}to rebuild the node from its peers, run 'kvstore-client data-dir set-aside {}', start it "
      "without --bootstrap, and run 'kvstore-client member rebuild NAME'. Keep the old files "
      "until you have checked that the other members have all data",
      first, data_dir);
}

}  // namespace kvstore::node::runtime
