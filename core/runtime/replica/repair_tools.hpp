// Implements RepairPort for one replica, with the parts that do the work.
#pragma once

#include <functional>
#include <string>

#include "runtime/replica/kept_views.hpp"
#include "runtime/replica/mender.hpp"
#include "runtime/replica/services.hpp"
#include "runtime/replica/store_verifier.hpp"

namespace kvstore::node::runtime {

// Lifecycle: destroy it after the apply thread has stopped, and before the stores close.
class RepairTools final : public RepairPort {
 public:
  using Post = std::function<void(std::function<void(Node&)>)>;  // to the raft thread

  // The pointers must outlive this object.  `sync` makes the state durable.
  RepairTools(const std::string& folder, const plugin::LogStore* log, plugin::StateStore* state,
              kv::StateMachine* machine, Services* services, std::function<Status()> sync,
              const Post& post);

  Mender& mender() { return mender_; }
  KeptViews& views() { return views_; }
  StoreVerifier& verifier() { return verifier_; }

  void check() override { verifier_.check(); }
  void expect_mend(uint64_t token, std::vector<RunFetcher> sources) override {
    mender_.expect(token, std::move(sources));
  }
  bool cancel_mend() override { return mender_.cancel(); }
  void keep_view(uint64_t token) override { views_.keep(token); }
  void read_run(uint64_t token, const RunRequest& request, RunCompletion done) override {
    views_.read_run(token, request, std::move(done));
  }
  void save(const std::string& damage, const std::string& problem) override;

 private:
  const std::string folder_;
  Services* const services_;
  Mender mender_;
  KeptViews views_;
  StoreVerifier verifier_;
  TaskQueue writer_;
};

}  // namespace kvstore::node::runtime
