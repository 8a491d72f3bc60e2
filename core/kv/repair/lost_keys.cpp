#include "kv/repair/lost_keys.hpp"

#include <algorithm>

#include "kv/range.hpp"

namespace kvstore::kv {
namespace {

constexpr uint32_t kOpKeepsSomething = kOpKeepValue | kOpKeepLease;

bool overlap(const KeyInterval& keys, const Gap& gap) {
  return (keys.upper.empty() || gap.lower < keys.upper) &&
         (gap.upper.empty() || keys.lower < gap.upper);
}

bool is_readable(View& view, const KeyInterval& keys) {
  const auto go_on = [](Bytes, Bytes) { return true; };
  return keys.empty() || view.scan({kTableUser, keys.lower, keys.upper}, go_on).ok();
}

}  // namespace

bool overwrites(const Command& command, const Loss& loss, View& view) {
  const Txn* txn = std::get_if<Txn>(&command);
  if (txn == nullptr || !txn->compares.empty() || loss.kind != Loss::Kind::kKeys) return false;
  return std::ranges::any_of(txn->then_ops, [&view, &gap = loss.gap](const Op& op) {
    const KeyInterval keys(op.range);
    if (!overlap(keys, gap)) return false;
    const bool replaces = op.kind == Op::Kind::kPut && (op.flags & kOpKeepsSomething) == 0;
    // A gap can be wider than its damage.
    return (replaces || op.kind == Op::Kind::kDelete) &&
           (keys.lower <= gap.lower || is_readable(view, {gap.lower, keys.lower})) &&
           (keys.upper.empty() || is_readable(view, {keys.upper, gap.upper}));
  });
}

void LostKeys::add(const Loss& loss) {
  if (loss.kind == Loss::Kind::kKeys) gaps_.push_back(loss.gap);
  if (loss.kind == Loss::Kind::kRecords) is_skewed_ = true;
}

bool LostKeys::touches(const Range& range) const {
  const KeyInterval keys(range);
  return std::ranges::any_of(gaps_, [&keys](const Gap& gap) { return overlap(keys, gap); });
}

bool LostKeys::admits(const Command& command) {
  // The lease may have had only lost keys.
  if (std::holds_alternative<LeaseEnd>(command) && !gaps_.empty()) is_skewed_ = true;
  const Txn* txn = std::get_if<Txn>(&command);
  return txn == nullptr || admits_txn(*txn);
}

bool LostKeys::admits_txn(const Txn& txn) {
  const auto is_unsure = [this](const Compare& one) { return is_skewed_ || touches(one.range); };
  if (std::ranges::any_of(txn.compares, is_unsure)) return false;
  const auto is_admitted = [this](const Op& op) {
    if (op.kind == Op::Kind::kTxn) return admits_txn(op.nested.front());
    if (op.kind == Op::Kind::kGet || !touches(op.range)) return true;
    if (op.kind == Op::Kind::kPut) return (op.flags & kOpKeepsSomething) == 0;
    is_skewed_ = true;
    return op.limit == 0;  // it would reach further keys
  };
  return std::ranges::all_of(txn.then_ops, is_admitted) &&
         std::ranges::all_of(txn.else_ops, is_admitted);
}

}  // namespace kvstore::kv
