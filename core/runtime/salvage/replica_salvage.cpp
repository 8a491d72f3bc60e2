#include "runtime/salvage/replica_salvage.hpp"

#include <fstream>
#include <optional>
#include <utility>

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include "base/log.hpp"
#include "kv/read/reader.hpp"
#include "kv/repair/intact_copy.hpp"
#include "runtime/clock.hpp"
#include "runtime/engine/snapshot_export.hpp"
#include "runtime/keyspaces/shared_log.hpp"
#include "runtime/stores/state_migration.hpp"
#include "runtime/stores/stopped_replica.hpp"
#include "seal/sealed_file.hpp"

namespace kvstore::node::runtime {
namespace {

bool is_store_damage(const Status& status) {
  return is_damaged_store(status) || status.code() == Code::kIo;
}

class ReplicaSalvage {
 public:
  ReplicaSalvage(const SalvagedReplica& replica, const KeyringFile& keys, seal::KeyPtr key,
                 std::string file)
      : replica_(replica), keys_(keys), key_(std::move(key)), file_(std::move(file)) {}

  Result<Losses> run() {
    Status status = open_log();
    if (status.ok()) status = save_own_state();
    if (is_store_damage(status) && !has_output_failed_) {
      KVS_LOG(kWarn, "server", "keyspace '{}' is damaged, so it is read piece by piece: {}",
              options().keyspace, status.message());
      status = save_new_state();
    }
    if (!status.ok()) return status;
    if (!log_damage_.ok())
      lose(fmt::format("any writes after revision {} ({})", revision_, log_damage_.message()));
    return std::move(losses_);
  }

 private:
  const ReplicaOptions& options() const { return replica_.options; }
  void lose(std::string what, bool is_serious = true) {
    losses_.descriptions.push_back(std::move(what));
    losses_.is_serious = losses_.is_serious || is_serious;
  }

  // ---- The log

  Status open_log() {
    SingleStore<plugin::LogStore>& log = log_.emplace();
    Status status = log.open(options(), keys_, /*creates=*/false);
    if (is_store_damage(status)) return open_damaged_log(status);
    if (!status.ok() || replica_.journal == nullptr) return status;
    SharedLog journal;
    status = SharedLog::check(*replica_.journal);
    if (status.ok())
      status = journal.open(*replica_.journal, keys_, /*may_create=*/false, [](const Status&) {});
    if (status.ok()) status = journal.repeat(replica_.id, &log.store);
    if (!is_store_damage(status)) return status;
    log_damage_ = status;
    return Status();
  }

  // Takes what precedes the damage.
  Status open_damaged_log(const Status& why) {
    log_damage_ = why;
    is_log_whole_ = false;
    SingleStore<plugin::LogStore>& log = log_.emplace();
    const Status status = log.folder.open_damaged(options(), keys_, &log.store);
    if (!status.ok()) log_.reset();
    return is_store_damage(status) ? Status() : status;
  }

  Status apply_log(plugin::StateStore* state) {
    Status damage;
    Status status = log_ ? apply_whole_log(log_->store, state, always_continue, &damage, lost_)
                         : migrate_state(state);
    if (!status.ok() || damage.ok()) return status;
    if (!is_log_whole_ || has_lost_data_) {
      if (log_damage_.ok()) log_damage_ = damage;
      return status;
    }
    status = open_damaged_log(damage);
    return status.ok() ? apply_log(state) : status;
  }

  bool has_whole_history() const {
    if (!log_ || !is_log_whole_) return false;
    const Result<kvs_log_state> extent = log_->store.state();
    return extent && extent->base.index == 0 && extent->last.index != 0 &&
           read_whole_log(log_->store, [](const raft::Entry&) { return Status(); }).ok();
  }

  // ---- The state

  Status save_own_state() {
    SingleStore<plugin::StateStore> own;
    Status status = own.open(options(), keys_, /*creates=*/false);
    if (status.ok()) status = apply_log(&own.store);
    return status.ok() ? write_file(&own.store) : status;
  }

  Status save_new_state() {
    ReplicaOptions scratch = options();
    scratch.data_dir = replica_.scratch + "/rebuilt";
    SingleStore<plugin::StateStore> fresh;
    Status status = remove_folder(scratch.data_dir);
    if (status.ok()) status = fresh.open(scratch, keys_, /*creates=*/true);
    if (status.ok() && !has_whole_history()) status = copy_intact_pairs(&fresh.store);
    if (status.ok()) status = apply_log(&fresh.store);
    return status.ok() ? write_file(&fresh.store) : status;
  }

  Status copy_intact_pairs(plugin::StateStore* to) {
    SingleStore<plugin::StateStore> damaged;
    if (Status s = damaged.folder.open_damaged(options(), keys_, &damaged.store); !s.ok()) return s;
    const Result<std::unique_ptr<kv::View>> view = damaged.store.open_view();
    if (!view) return view.status();
    const Result<kv::AppliedMark> found = (*view)->applied();
    kv::AppliedMark mark = found ? *found : kv::AppliedMark();
    if (mark.index == 0) {
      log_.reset();
      log_damage_ = corrupt("the state has lost its position in the log");
      mark.term = mark.index = 1;
    }
    if (mark.meta.empty())
      mark.meta = Membership::bootstrap({replica_.id, replica_.node_name, "unknown:0"}).encode();
    const auto on_loss = [this](const kv::Loss& loss) {
      lost_.add(loss);
      has_lost_data_ = has_lost_data_ || loss.kind != kv::Loss::Kind::kHistory;
      lose(loss.describe(), loss.kind != kv::Loss::Kind::kHistory);
      return Status();
    };
    return to->replace_all(
        [&](const kv::PairSink& sink) { return kv::copy_intact(**view, sink, on_loss); }, mark);
  }

  // ---- The file

  Status write_file(plugin::StateStore* state) {
    const Result<std::unique_ptr<kv::View>> view = state->open_view();
    const Result<kv::AppliedMark> mark = view ? (*view)->applied() : view.status();
    const Result<uint64_t> revision = mark ? kv::read_revision(**view) : mark.status();
    if (!revision) return revision.status();
    if (is_host_only(*mark))
      return invalid("this node is host-only, and has no replica of the keyspace 'default'");
    revision_ = *revision;
    Identity self;
    self.cluster = replica_.cluster;
    self.id = replica_.id;
    self.name = replica_.node_name;
    std::ofstream out(file_, std::ios::binary);
    std::optional<seal::FileWriter> encrypter;
    if (key_) encrypter.emplace(key_);
    const auto check_output = [this](bool is_good) {
      has_output_failed_ = !is_good;
      return is_good ? Status() : io_error("cannot write", file_);
    };
    const Status read = export_snapshot_file(
        view->get(), self, keys_.keyring() != nullptr, SystemClock().wall_ms(), [&](Bytes piece) {
          return check_output((out << (encrypter ? encrypter->feed(piece) : piece)).good());
        });
    if (!read.ok()) return read;
    if (encrypter) out << encrypter->finish();
    const sdk::Fd written(::open(file_.c_str(), O_RDONLY | O_CLOEXEC));
    return check_output(out.flush() && ::fsync(written.get()) == 0);
  }

  bool is_host_only(const kv::AppliedMark& mark) const {
    const Result<raft::Configuration> configuration = raft::Configuration::decode(mark.meta);
    const Result<Membership> members =
        configuration ? Membership::decode(*configuration) : configuration.status();
    return members && members->is_host_only(replica_.id);
  }

  const SalvagedReplica& replica_;
  const KeyringFile& keys_;
  const seal::KeyPtr key_;
  const std::string file_;
  std::optional<SingleStore<plugin::LogStore>> log_;  // none: nothing of it can be read
  bool is_log_whole_ = true;                          // it was opened in the ordinary way
  Status log_damage_;                                 // why the newest writes may be missing
  bool has_output_failed_ = false;
  uint64_t revision_ = 0;  // of the file
  Losses losses_;
  kv::LostKeys lost_;
  bool has_lost_data_ = false;  // then `lost_` is valid for only one replay
};

}  // namespace

Result<Losses> salvage_replica(const SalvagedReplica& replica, const KeyringFile& keys,
                               const seal::KeyPtr& key, const std::string& file) {
  return ReplicaSalvage(replica, keys, key, file).run();
}

}  // namespace kvstore::node::runtime
