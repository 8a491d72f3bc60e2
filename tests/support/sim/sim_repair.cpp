#include "support/sim/sim_repair.hpp"

#include <functional>
#include <utility>

#include "support/sim/sim_node.hpp"

namespace kvstore::sim {

std::unique_ptr<kv::View> SimRepair::open_view() {
  return std::make_unique<test::DamagedView>(node_->store().open_view().value(), *damaged_);
}

void SimRepair::check() {
  node_->enter_later(10 * kMs, [this](node::Node& n) {
    n.on_findings({.state = damaged_->empty() ? "" : "a wrong checksum"});
  });
}

void SimRepair::expect_mend(uint64_t token, std::vector<node::RunFetcher> sources) {
  expected_token_ = token;
  sources_ = std::move(sources);
}

bool SimRepair::cancel_mend() {
  return std::exchange(expected_token_, 0) != 0;
}

void SimRepair::on_checkpoint(uint64_t token) {
  if (token != expected_token_) {
    kept_[token] = open_view();
    return;
  }
  expected_token_ = 0;
  own_ = open_view();
  right_ = node_->store().data();
  responses_.clear();
  continue_mend();
}

void SimRepair::read_run(uint64_t token, const node::RunRequest& request,
                         node::RunCompletion done) {
  const auto view = kept_.find(token);
  done(view != kept_.end() ? kv::read_run(*view->second, request.table, request.lower)
                           : Status(Code::kBusy, "no such view"));
}

// The copy cannot wait here, so it begins again after each response.
void SimRepair::continue_mend() {
  std::optional<Request> missing;
  std::vector<kv::RunSource> sources{std::bind_front(kv::read_run, std::ref(*own_))};
  for (size_t i = 0; i < sources_.size(); ++i) {
    sources.emplace_back([this, i, &missing](uint32_t table, Bytes lower) -> Result<kv::PairRun> {
      const Request request{i, table, lower};
      if (const auto known = responses_.find(request); known != responses_.end())
        return known->second;
      if (!missing) missing = request;
      return Status(Code::kBusy);
    });
  }
  test::MemoryData copy;
  const Status outcome = kv::copy_merged(sources, [&copy](uint32_t table, Bytes key, Bytes value) {
    copy.tables[table].emplace(key, value);
    return Status();
  });
  if (missing) return fetch(*missing, 100);
  for (uint32_t table = 0; outcome.ok() && table < kv::kTableCount; ++table)
    KVS_ASSERT(copy.tables[table] == right_.tables[table]);
  if (outcome.ok()) damaged_->clear();
  node_->enter_later(0, [outcome](node::Node& n) { n.on_mended(outcome); });
}

void SimRepair::fetch(const Request& request, int attempts_left) {
  const auto& [source, table, lower] = request;
  sources_[source]({right_.applied.index, table, lower},
                   [=, this, node = node_, life = node_->life()](auto run) {
                     if (node->life() != life) return;  // this object is gone
                     const bool repeats = run.status().code() == Code::kBusy && attempts_left > 0;
                     if (!repeats) responses_.emplace(request, std::move(run));
                     node->later(20 * kMs, [=, this] {
                       repeats ? fetch(request, attempts_left - 1) : continue_mend();
                     });
                   });
}

}  // namespace kvstore::sim
