#include "kv/mirror/state.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "kv/records/system_records.hpp"

namespace kvstore::kv {
namespace {

constexpr uint8_t kMirrorStateFormat = 1, kMirrorStateFormatWithCluster = 2;
constexpr uint8_t kLineageFormat = 1;
// A mirror reports every second.
constexpr uint64_t kReportIsCurrentMs = 2'000;
// These two bound a header field.
constexpr size_t kSiteIdsMax = 32, kSiteIdBytesMax = 64;

// A step may name its peer with any bytes.
bool fits_header(Bytes id) {
  return !id.empty() && id.size() <= kSiteIdBytesMax &&
         std::ranges::all_of(id, [](char c) { return c > ' ' && c <= '~'; });
}

// The peer and the epoch identify the newest timeline of the peer.
Lineage derive_peer_lineage(const MirrorState& state) {
  const MirrorPeer& peer = state.peer;
  if (peer.id.empty() || state.role == MirrorRole::kDemoted) return {};
  const uint64_t epoch = state.follows()      ? state.epoch
                         : state.is_primary() ? state.epoch - 1
                                              : state.epoch + 1;
  return {{peer.upstream.empty() ? peer.id : peer.upstream.back(), epoch}};
}

}  // namespace

void MirrorState::complete_lineages(const std::string& cluster_id) {
  if (peer_lineage.empty()) peer_lineage = derive_peer_lineage(*this);
  const auto copied = [&] {
    return peer.prefixes.empty() ? peer_lineage : lineage_of_part(peer_lineage, cluster_id);
  };
  if (role == MirrorRole::kStandby) {
    lineage = copied();
  } else if (!lineage.empty()) {
    if (lineage.back().cluster_id.empty()) lineage.back().cluster_id = cluster_id;
  } else if (promotion != Promotion::kNone) {
    lineage = copied();
    // The position of a former primary is not in the history of its peer.
    const bool was_primary = promotion == Promotion::kFailover
                                 ? handover.revision >= position.revision + 2 * kRevisionGap
                                 : handover.revision != position.revision;
    append_timeline({cluster_id, epoch, 0, cause_of(promotion), was_primary ? 0 : position.revision,
                     handover.revision},
                    &lineage);
  } else if (role != MirrorRole::kCopying) {
    lineage = {{cluster_id, epoch}};
  }
}

uint64_t MirrorState::silence_ms(uint64_t unix_time_ms) const {
  return is_primary() ? 0 : unix_time_ms - std::min(unix_time_ms, report_time_ms);
}

uint64_t MirrorState::lag_ms(uint64_t unix_time_ms) const {
  const uint64_t silence = silence_ms(unix_time_ms);
  return report.lag_ms + (silence > kReportIsCurrentMs ? silence : 0);
}

uint64_t MirrorState::cluster_lag_ms(uint64_t unix_time_ms) const {
  return lag_ms(unix_time_ms) - report.lag_ms + std::max(report.lag_ms, report.cluster_lag_ms);
}

Status MirrorState::check_writable() const {
  if (is_primary()) return Status();
  // Not CONFLICT, which API plugins take for the reuse of a request id.
  return {Code::kUnsupported,
          fmt::format("this cluster is {}: send writes to the primary {} {}",
                      follows() ? "a read-only standby" : "no longer the primary",
                      peer.upstream.empty() ? "at" : "upstream of", peer.address),
          Reason::kStandby};
}

Status MirrorState::check_readable() const {
  const bool has_rejoined =
      role == MirrorRole::kCopying && handover.revision != 0 && !has_data_of_peer();
  if (role != MirrorRole::kFenced && !has_rejoined) return Status();
  return {Code::kUnsupported,
          fmt::format("this cluster was replaced, and its keys are outdated: use the primary {} "
                      "{}, or ask for a stale read",
                      peer.upstream.empty() ? "at" : "upstream of", peer.address),
          Reason::kStandby};
}

Strings MirrorState::predecessors() const {
  if (promotion != Promotion::kSwitch) return {};
  Strings ids{peer.id};
  // The last two timelines are its own and the peer's.
  for (size_t i = lineage.size(); i > 2 && lineage[i - 2].cause == Timeline::Cause::kSwitch; i--)
    ids.push_back(lineage[i - 3].cluster_id);
  return ids;
}

std::string MirrorState::site_text(bool with_predecessors) const {
  if (!is_primary() && (role == MirrorRole::kFenced || !peer.prefixes.empty()))
    return fmt::format("separate {} -", epoch);
  std::string text = (is_primary() ? "primary " : "standby ") + std::to_string(epoch);
  Strings ids = with_predecessors && is_primary() ? predecessors() : Strings();
  if (follows()) ids = {peer.upstream.empty() ? peer.id : peer.upstream.back()};
  ids.resize(std::min(ids.size(), kSiteIdsMax));
  for (const std::string& id : ids) text.append(" ").append(fits_header(id) ? id : "-");
  return text;
}

std::string encode_mirror_state(const MirrorState& state) {
  const bool has_cluster = has_cluster_fields(state);
  std::string out;
  Encoder e(&out);
  e.u8(has_cluster ? kMirrorStateFormatWithCluster : kMirrorStateFormat);
  put_fields(&e, state);
  if (has_cluster) put_cluster_fields(&e, state);
  return out;
}

std::string encode_lineages(const MirrorState& state) {
  std::string out(1, kLineageFormat);
  Encoder e(&out);
  e.varint(state.version);
  put_fields(&e, state.lineage);
  put_fields(&e, state.peer_lineage);
  return out;
}

Result<MirrorState> decode_mirror_state(Bytes state_record, Bytes lineage_record) {
  MirrorState state;
  if (Decoder d(state_record); !state_record.empty()) {
    const uint8_t format = d.u8();
    if (format != kMirrorStateFormat && format != kMirrorStateFormatWithCluster)
      return corrupt("mirror state: unknown format");
    take_fields(&d, &state);
    if (format == kMirrorStateFormatWithCluster) take_cluster_fields(&d, &state);
    if (!d.done()) return corrupt("mirror state: malformed");
  }
  if (Decoder d(lineage_record); !lineage_record.empty()) {
    if (d.u8() != kLineageFormat) return corrupt("lineage: unknown format");
    if (d.varint() != state.version && d.ok()) return state;
    take_fields(&d, &state.lineage);
    take_fields(&d, &state.peer_lineage);
    if (!d.done()) return corrupt("lineage: malformed");
  }
  return state;
}

Result<MirrorState> read_mirror_state(View& view) {
  const auto copy = +[](Bytes bytes) -> Result<std::string> {
    if (bytes.empty()) return corrupt("mirror state: empty record");
    return std::string(bytes);
  };
  const Result<std::string> state = read_system(view, kMirrorKey, copy);
  const Result<std::string> lineages = state ? read_system(view, kLineageKey, copy) : state;
  return lineages ? decode_mirror_state(*state, *lineages) : lineages.status();
}

// The new cluster has no id yet, so complete_lineages() adds it.
MirrorState restored_mirror_state(MirrorState saved, const std::string& cluster_id,
                                  uint64_t parent_revision, uint64_t revision) {
  saved.complete_lineages(cluster_id);
  MirrorState restored;
  restored.lineage = std::move(saved.lineage);
  append_timeline({"", 0, 0, Timeline::Cause::kRestore, parent_revision, revision},
                  &restored.lineage);
  return restored;
}

}  // namespace kvstore::kv
