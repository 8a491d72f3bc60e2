#include "sim/quotas.hpp"

#include <fmt/format.h>

namespace kvstore::sim {
namespace {

// Those of Clients, LeaseClients, RangeWrites and Nemesis. "big" has a value in parts.
constexpr const char* kQuotaPrefixes[] = {"k", "big", "lease-", "range-", "filler"};
// Each change has its own byte limit, so equal limits prove that no change came in between.
constexpr uint64_t kChangesMax = 128;

}  // namespace

void Quotas::act() {
  for (size_t i = 0; i < cluster_->size(); ++i) {
    if ((*cluster_)[i].running()) check((*cluster_)[i]);
  }
  World& world = cluster_->world;
  const size_t via = world.below(cluster_->size());
  if (!world.chance(20) || !(*cluster_)[via].running() || calls_.size() == kChangesMax) return;
  const char* prefix = kQuotaPrefixes[world.below(std::size(kQuotaPrefixes))];
  if (world.chance(25)) {
    calls_.push_back(
        cluster_->control(via, "namespace.delete", fmt::format(R"({{"prefix":"{}"}})", prefix)));
    return;
  }
  const uint64_t keys_max = world.below(8);
  const uint64_t bytes_max = 1 + calls_.size() + kChangesMax * world.below(4);
  checker_->coverage().count(Fault::kQuotaSet);
  calls_.push_back(
      cluster_->control(via, "namespace.put",
                        fmt::format(R"({{"prefix":"{}","keys_max":{},"bytes_max":{}}})", prefix,
                                    keys_max, bytes_max)));
}

void Quotas::check(SimNode& node) {
  const std::unique_ptr<kv::View> view = node.store().open_view().value();
  const uint64_t index = view->applied().value().index;
  const std::vector<kv::Namespace> all = kv::read_namespaces(*view).value();
  for (const kv::Namespace& space : all) {
    const kv::Range range{.kind = kv::Range::Kind::kPrefix, .key = space.prefix, .end = {}};
    uint64_t keys = 0;
    uint64_t bytes = 0;
    KVS_ASSERT(kv::scan_items(*view, 0, range, 0, 0, UINT64_MAX, [&](const kv::ItemView& item) {
                 ++keys;
                 bytes += item.key.size() + item.value_bytes;
                 return true;
               }).ok());
    const std::string usage = fmt::format("'{}' has {} keys and {} bytes on {} at index {}",
                                          space.prefix, keys, bytes, node.name(), index);
    if (keys != space.keys || bytes != space.bytes) checker_->violated("usage is exact", usage);
    Seen& before = newest_[space.prefix];
    if (index <= before.index) continue;
    const auto grew_above = [](uint64_t was, uint64_t is, uint64_t max) {
      return max != 0 && is > max && is > was;
    };
    if (space.bytes_max == before.space.bytes_max &&
        (grew_above(before.space.keys, keys, space.keys_max) ||
         grew_above(before.space.bytes, bytes, space.bytes_max)))
      checker_->violated("quotas hold", usage);
    if ((space.keys_max != 0 && keys >= space.keys_max) || bytes >= space.bytes_max)
      checker_->coverage().count(Fault::kQuotaReached);
    before = {index, space};
  }
}

bool Quotas::remove_all(uint64_t limit_us) {
  const uint64_t end_us = cluster_->world.now_us() + limit_us;
  for (const ControlCallPtr& call : calls_) cluster_->wait(call);
  for (const char* prefix : kQuotaPrefixes) {
    for (Code code = Code::kTimeout; code != Code::kOk && code != Code::kNotFound;) {
      cluster_->run_for(20 * kMs);
      if (checker_->failed() || cluster_->world.now_us() > end_us) return false;
      const std::optional<size_t> leader = cluster_->leader();
      if (!leader) continue;
      code = cluster_->wait(cluster_->control(*leader, "namespace.delete",
                                              fmt::format(R"({{"prefix":"{}"}})", prefix)));
    }
  }
  return true;
}

}  // namespace kvstore::sim
