// One keyspace of a site in `sim_test --lineage`: a real state machine, without Raft.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "kv/apply/state_machine.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/mirror/pairing.hpp"
#include "sim/run.hpp"
#include "support/mirroring.hpp"
#include "support/sim/world.hpp"

namespace kvstore::sim::lineage {

using kv::MirrorRole;
using kv::MirrorSide;
using kv::Promotion;
using Keys = std::map<std::string, uint64_t>;  // with their revisions

class Store {
 public:
  Store(std::string id, test::MemoryData data, World* world) : id_(std::move(id)), world_(*world) {
    store_.replace(std::move(data));
    restart();
  }

  void restart() {
    machine_ = kv::StateMachine::open(&store_, kv::kFeatureLevelMax).value();
    sides_ = {};
  }
  test::MemoryData data() const { return store_.data(); }
  MirrorSide side() {
    std::optional<MirrorSide>& known = sides_[is_copy];
    if (!known) {
      const kv::MirrorNode node{.cluster_id = id_, .is_copy = is_copy};
      known = MirrorSide{kv::read_mirror_status(**store_.open_view(), 0, node).value(), id_};
    }
    return *known;
  }
  Result<kv::FeedPage> feed(const kv::FeedPosition& from) {
    return kv::serve_query(**store_.open_view(), kv::FeedQuery{from});
  }
  Keys keys() const {
    Keys keys;
    for (test::MemoryData all = data(); const auto& [key, value] : all.tables[kv::kTableUser])
      keys[key] = kv::decode_record(value).value().mod_revision;
    return keys;
  }

  kv::CommandResult run(const kv::Command& command) {
    world_.run_for(kMs);
    std::string encoded = kv::encode_command(command);
    kv::stamp_unix_time(&encoded, world_.now_us() / kMs);
    const kv::LogEntry entry{1, machine_->applied_index() + 1, kv::LogEntry::Kind::kCommand,
                             encoded};
    std::vector<kv::CommandResult> results;
    KVS_ASSERT(machine_->apply({&entry, 1}, &results).ok());
    sides_ = {};
    return results.front();
  }
  bool take(const kv::MirrorStep& step) {
    kv::MirrorCommand command = test::command_of(step);
    if (kv::needs_inputs(step, machine_->feature_level()))
      command.step = kv::encode_mirror_step(step, {id_, world_.random()});
    return run(command).code == Code::kOk;
  }

  // Makes this a standby of `source`.
  bool follow(Store& source, bool force, bool is_whole = false) {
    const MirrorSide its = source.side();
    kv::FollowStep step = kv::follow_step(its, side(), its.as_peer({}, false));
    step.force = force;
    step.is_whole = is_whole;
    return take(step);
  }
  // Applies a page of the source's feed, or installs a base.  Returns which, unless it has failed.
  std::optional<Fault> copy_from(Store& source) {
    const MirrorSide own = side();
    const Result<kv::FeedPage> page =
        own.role == MirrorRole::kCopying ? Status(Code::kCompacted) : source.feed(own.position);
    if (page && take(kv::ApplyStep{own.version, own.position, page->records}))
      return Fault::kFeedApplied;
    if (page.status().code() != Code::kCompacted) return std::nullopt;
    const kv::UploadPart part{world_.random() | 1, 0, test::base_of(source.data())};
    run(part);
    const bool is_done = take(kv::InstallStep{own.version, part.upload_id, part.bytes.size()});
    run(kv::UploadAbort{part.upload_id});
    return is_done ? std::optional(Fault::kBaseInstalled) : std::nullopt;
  }
  const kv::StateMachine& machine() const { return *machine_; }

  bool is_up = true;
  bool is_copy = false;  // see kv::MirrorNode

 private:
  const std::string id_;
  World& world_;
  test::MemoryStore store_;
  std::unique_ptr<kv::StateMachine> machine_;
  std::array<std::optional<MirrorSide>, 2> sides_;  // by `is_copy`, until the state changes
};

// The second schedule of each seed, with several keyspaces in each site.
RunResult run_clusters(const RunOptions& options);

}  // namespace kvstore::sim::lineage
