#include "data_dir/damage_mark.hpp"

#include <algorithm>
#include <charconv>
#include <sstream>
#include <vector>

#include <fmt/format.h>

#include "base/advice.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/identity_file.hpp"
#include "data_dir/layout.hpp"

namespace kvstore {
namespace {

// DAMAGED has one cause on each line.  These texts are therefore a stored format.
constexpr std::string_view kSalvagedEnd = ", so its state may have uncommitted writes";
// Up to version 0.3, the file of the node also had the causes of other keyspaces.
constexpr std::string_view kKeyspaceLead = "keyspace '";

bool is_salvage(const std::string& cause) {
  return cause.ends_with(kSalvagedEnd);
}

std::string as_line(std::string text) {
  std::ranges::replace(text, '\n', ' ');
  return text + '\n';
}

// The list is empty only if the file is missing.
Result<std::vector<std::string>> read_lines(const std::string& folder, const char* name) {
  std::vector<std::string> lines;
  if (layout::lacks(folder, name)) return lines;
  const Result<std::string> text = read_whole_file(layout::path(folder, name));
  if (!text) return text.status();
  std::istringstream in(*text);
  for (std::string line; std::getline(in, line);) lines.push_back(line);
  lines.resize(std::max<size_t>(lines.size(), 1));
  return lines;
}

Result<std::vector<std::string>> read_causes(const std::string& folder) {
  Result<std::vector<std::string>> causes = read_lines(folder, layout::kDamaged);
  if (causes && std::erase(*causes, "") != 0 && causes->empty())
    causes->emplace_back("for an unknown reason");
  return causes;
}

Status add_cause(const std::string& folder, const std::string& cause) {
  const Result<std::vector<std::string>> causes = read_causes(folder);
  if (!causes) return causes.status();
  std::string text;
  for (const std::string& known : *causes) {
    // Later errors usually follow from the first.
    if (is_salvage(known) == is_salvage(cause)) return Status();
    text += as_line(known);
  }
  return write_durable_file(folder, layout::kDamaged, text + as_line(cause));
}

}  // namespace

Suspicion read_suspicion(const std::string& folder) {
  const Result<std::vector<std::string>> lines = read_lines(folder, layout::kSuspect);
  return lines && lines->size() == 2 ? Suspicion{lines->front(), lines->back()} : Suspicion();
}

Status write_suspicion(const std::string& folder, const Suspicion& suspicion) {
  if (suspicion.damage.empty() && suspicion.dispute.empty())
    return remove_durable_file(folder, layout::kSuspect);
  return write_durable_file(folder, layout::kSuspect,
                            as_line(suspicion.damage) + as_line(suspicion.dispute));
}

Result<DamageMark> read_damage_mark(const std::string& folder) {
  const Result<std::vector<std::string>> causes = read_causes(folder);
  const Result<std::vector<std::string>> request = read_lines(folder, layout::kRepair);
  if (!causes || !request) return causes ? request.status() : causes.status();
  DamageMark mark;
  if (!request->empty()) {
    const std::string& id = request->front();
    std::from_chars(id.data(), id.data() + id.size(), mark.successor.value, 16);
    if (mark.successor.value > wire::kNodeIdMax) mark.successor = {};
    mark.cause = request->size() > 1 ? request->back() : "for an unknown reason";
  }
  mark.is_final = !causes->empty();
  if (mark.is_final) mark.cause = causes->front();
  return mark;
}

Status request_repair(const std::string& folder, const std::string& cause) {
  const Result<DamageMark> mark = read_damage_mark(folder);
  if (!mark || mark->successor) return mark.status();
  return write_durable_file(folder, layout::kRepair,
                            fmt::format("{:016x}\n{}", make_node_id().value, as_line(cause)));
}

Status withdraw_repair(const std::string& folder) {
  if (layout::lacks(folder, layout::kRepair)) return Status();
  return remove_durable_file(folder, layout::kRepair);
}

// REPAIR comes first, so that a crash leaves nothing that needs an operator.
Status mark_damaged(const std::string& folder, const std::string& cause, bool may_repair) {
  const Status status = may_repair ? request_repair(folder, cause) : withdraw_repair(folder);
  return status.ok() ? add_cause(folder, cause) : status;
}

Status mark_salvaged(const std::string& data_dir) {
  return mark_damaged(data_dir, fmt::format("it was salvaged in place{}", kSalvagedEnd), false);
}

Status check_not_damaged(const std::string& data_dir) {
  const Result<std::vector<std::string>> causes = read_causes(data_dir);
  if (!causes) return causes.status();
  const auto damage = std::ranges::find_if_not(*causes, is_salvage);
  if (damage != causes->end()) {
    return {
        Code::kCorrupt,
        fmt::format("{} was found damaged ({}); {}", data_dir, *damage, rebuild_advice(data_dir)),
        Reason::kMarkedDamaged};
  }
  constexpr const char* kCommand = "kvstore-server --salvage FILE --salvage-in-place";
  if (!causes->empty()) {
    return {
        Code::kCorrupt,
        fmt::format("{} cannot rejoin its cluster, because {}. To save a snapshot, run '{}'; to "
                    "reuse the node, empty the directory{}",
                    data_dir, causes->front(), kCommand, kHowToEmpty),
        Reason::kMarkedDamaged};
  }
  if (layout::lacks(data_dir, layout::kSalvageRequest)) return Status();
  return invalid(fmt::format("{} has the file {}. To save its data without a copy, run '{}'",
                             data_dir, layout::kSalvageRequest, kCommand));
}

Result<std::string> final_damage_of(const std::string& data_dir, const std::string& keyspace,
                                    const std::string& folder) {
  const std::string own_lead = fmt::format("{}{}': ", kKeyspaceLead, keyspace);
  for (const std::string& marked : {data_dir, folder}) {
    const Result<std::vector<std::string>> causes = read_causes(marked);
    if (!causes) return causes.status();
    for (const std::string& cause : *causes) {
      if (cause.starts_with(own_lead)) return cause.substr(own_lead.size());
      if (marked == folder && !is_salvage(cause) && !cause.starts_with(kKeyspaceLead)) return cause;
    }
  }
  return std::string();
}

Status not_repaired(const std::string& reason) {
  return {Code::kConflict, "it is not repaired automatically, because " + reason};
}

std::string rebuild_advice(const std::string& data_dir) {
  const Result<std::optional<IdentityFile>> node = read_identity(data_dir);
  if (node && node->value_or(IdentityFile()).is_alone == true) {
    return "no other node has its data: restore a backup, or save what is intact with "
           "'kvstore-server --salvage FILE', and restore that";
  }
  return fmt::format(
      "{}to rebuild the node from its peers, run 'kvstore-client data-dir set-aside {}', start it "
      "without --bootstrap, and run 'kvstore-client member rebuild NAME'. Keep the old files "
      "until you have checked that the other members have all data",
      layout::has(data_dir, layout::kReplicas)
          ? "if this node has the only replica of a keyspace, try to salvage that first (see "
            "'Salvaging a replica' in docs/reference/recovery.md); "
          : "",
      data_dir);
}

}  // namespace kvstore
