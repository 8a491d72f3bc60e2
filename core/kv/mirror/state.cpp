#include "kv/mirror/state.hpp"

#include <fmt/format.h>

#include "kv/records/system_records.hpp"

namespace kvstore::kv {
namespace {

constexpr uint8_t kMirrorStateFormat = 1;
// A mirror reports every second.
constexpr uint64_t kReportIsCurrentMs = 2'000;

}  // namespace

uint64_t MirrorState::silence_ms(uint64_t unix_time_ms) const {
  return is_primary() ? 0 : unix_time_ms - std::min(unix_time_ms, report_time_ms);
}

uint64_t MirrorState::lag_ms(uint64_t unix_time_ms) const {
  const uint64_t silence = silence_ms(unix_time_ms);
  return report.lag_ms + (silence > kReportIsCurrentMs ? silence : 0);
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

std::string encode_mirror_state(const MirrorState& state) {
  std::string out(1, kMirrorStateFormat);
  Encoder e(&out);
  put_fields(&e, state);
  return out;
}

Result<MirrorState> decode_mirror_state(Bytes bytes) {
  Decoder d(bytes);
  if (d.u8() != kMirrorStateFormat) return corrupt("mirror state: unknown format");
  MirrorState state;
  take_fields(&d, &state);
  if (!d.done()) return corrupt("mirror state: malformed");
  return state;
}

Result<MirrorState> read_mirror_state(View& view) {
  return read_system(view, kMirrorKey, decode_mirror_state);
}

}  // namespace kvstore::kv
