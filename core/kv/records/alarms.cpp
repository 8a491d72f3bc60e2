#include "kv/records/alarms.hpp"

#include "base/codec.hpp"
#include "kv/commands/txn_tree.hpp"

namespace kvstore::kv {
namespace {

constexpr uint8_t kAlarmsFormat = 1;

bool has_op_that(bool OpTraits::*trait, const Txn& txn) {
  bool is_found = false;
  for_each_op(txn, [&](const Op& op) { is_found = is_found || traits_of(op.kind).*trait; });
  return is_found;
}

bool has_corruption(const Alarms& alarms) {
  return std::ranges::count(alarms, Alarm::Kind::kCorrupt, &Alarm::kind) != 0;
}

}  // namespace

const char* alarm_name(Alarm::Kind kind) {
  return kind == Alarm::Kind::kNoSpace ? "NOSPACE" : "CORRUPT";
}

std::string encode_alarms(const Alarms& alarms) {
  std::string out;
  Encoder e(&out);
  e.u8(kAlarmsFormat);
  for (const Alarm& alarm : alarms) {
    e.u8(static_cast<uint8_t>(alarm.kind));
    e.u64(alarm.member);
  }
  return out;
}

Result<Alarms> decode_alarms(Bytes bytes) {
  Decoder d(bytes);
  if (d.u8() != kAlarmsFormat) d.fail();
  Alarms alarms;
  while (d.ok() && d.remaining() != 0) {
    const Alarm alarm{static_cast<Alarm::Kind>(d.u8()), d.u64()};
    if (!alarm.is_known() || !alarms.insert(alarm).second) d.fail();
  }
  if (!d.done()) return corrupt("the record of the alarms is damaged");
  return alarms;
}

bool may_grow(const Txn& txn) {
  return has_op_that(&OpTraits::stores_value, txn);
}

Status check_alarms(const Alarms& alarms, const Txn& txn) {
  if (alarms.empty()) return {};
  const bool is_refused =
      has_corruption(alarms) ? has_op_that(&OpTraits::writes, txn) : may_grow(txn);
  return is_refused ? check_growth(alarms) : Status();
}

Status check_growth(const Alarms& alarms) {
  if (alarms.empty()) return {};
  if (has_corruption(alarms)) {
    return {Code::kUnsupported,
            "the alarm CORRUPT stops all writes: check the data, then run 'etcdctl alarm disarm'",
            Reason::kCorruptAlarm};
  }
  return {Code::kNoSpace,
          "the alarm NOSPACE allows only reads and deletes: delete keys and compact the history, "
          "or raise the quota, then run 'etcdctl alarm disarm'"};
}

}  // namespace kvstore::kv
