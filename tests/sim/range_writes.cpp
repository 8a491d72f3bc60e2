#include "sim/range_writes.hpp"

#include <string>
#include <utility>

#include "kv/commands/command_codec.hpp"
#include "kv/commands/validate.hpp"

namespace kvstore::sim {
namespace {

constexpr uint64_t kBurstPauseUs = 200 * kMs;
constexpr uint64_t kBurstMax = 12;
constexpr uint64_t kBurstTimeoutMs = 1'000;
// Other clients do not use this prefix.
constexpr const char* kRangePrefix = "range-";
constexpr uint64_t kRangeKeys = 12;
constexpr uint64_t kRangeValues = 2;  // few, so that compares hold

kv::Op over(kv::Op::Kind kind, kv::Range::Kind range, std::string key) {
  kv::Op op;
  op.kind = kind;
  op.range.kind = range;
  op.range.key = std::move(key);
  return op;
}

// Nests `inner` in a transaction that uses the flags of kEtcdLevel.
kv::Txn with_etcd_features(kv::Txn inner, uint32_t keep) {
  for (kv::Op& op : inner.then_ops) {
    if (op.kind != kv::Op::Kind::kPut) continue;
    op.flags |= keep;
    if (keep == kv::kOpKeepValue) op.value.clear();
    if (keep == kv::kOpKeepLease) op.ttl_ms = 0;
  }
  kv::Op total = over(kv::Op::Kind::kGet, kv::Range::Kind::kPrefix, inner.then_ops[0].range.key);
  total.flags = kv::kOpTotal;
  total.limit = 1;
  kv::Compare exists;
  exists.op = kv::Compare::Op::kGt;
  exists.range = total.range;
  exists.absent_as_zero = true;
  kv::Op nested;
  nested.kind = kv::Op::Kind::kTxn;
  nested.nested.push_back(std::move(inner));
  return {{exists}, {nested, total}, {}};
}

}  // namespace

void RangeWrites::start() {
  cluster_->world.after(cluster_->world.below(kBurstPauseUs), [this] {
    if (finishing_) return;
    const std::optional<size_t> leads = cluster_->leader();
    for (uint64_t n = cluster_->world.below(kBurstMax); leads && n > 0; --n) {
      if ((*cluster_)[*leads].running()) send(*leads);
    }
    start();
  });
}

kv::Txn RangeWrites::draw() {
  using Kind = kv::Op::Kind;
  World& world = cluster_->world;
  const std::string key = kRangePrefix + std::to_string(world.below(kRangeKeys));
  const std::string value = "v" + std::to_string(world.below(kRangeValues));
  kv::Op put = over(Kind::kPut, kv::Range::Kind::kKey, key);
  put.value = value;
  put.flags = kv::kOpPrev;
  kv::Txn txn;
  switch (world.below(5)) {
    case 0: {
      kv::Op count = over(Kind::kGet, kv::Range::Kind::kPrefix, kRangePrefix);
      count.flags = kv::kOpCountOnly;
      txn.then_ops = {over(Kind::kDelete, kv::Range::Kind::kPrefix, key), count, count};
      break;
    }
    case 1:
    case 2:
      put.ttl_ms = world.between(kv::kTtlMsMin, 600);
      txn.then_ops = {put};
      break;
    default: {
      kv::Compare& compare = txn.compares.emplace_back();
      compare.target = kv::Compare::Target::kValue;
      compare.range.key = key;
      compare.value = "v" + std::to_string(world.below(kRangeValues));
      txn.then_ops = {put};
      txn.else_ops = {over(Kind::kGet, kv::Range::Kind::kKey, key)};
    }
  }
  return txn;
}

void RangeWrites::send(size_t node) {
  auto proposal = std::make_unique<node::Proposal>();
  kv::Txn txn = draw();
  if (++sent_ % 5 == 0)
    txn = with_etcd_features(std::move(txn), sent_ % 2 == 0 ? kv::kOpKeepValue : kv::kOpKeepLease);
  proposal->command = kv::encode_command(txn);
  proposal->classify(txn);
  proposal->deadline_ms = (*cluster_)[node].clock_ms() + kBurstTimeoutMs;
  ++open_;
  proposal->done = node::Completion<node::ProposalOutcome>([this](node::ProposalOutcome&& outcome) {
    --open_;
    if (outcome.code == Code::kInvalid) coverage_->count(Fault::kTooManyVisits);
  });
  (*cluster_)[node].submit(std::move(proposal));
}

}  // namespace kvstore::sim
