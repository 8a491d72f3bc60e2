#include "runtime/salvage/salvage.hpp"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <set>

#include <boost/algorithm/string/replace.hpp>
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>

#include "base/log.hpp"
#include "data_dir/damage_mark.hpp"
#include "data_dir/layout.hpp"
#include "data_dir/node_files.hpp"
#include "runtime/conversion/conversion.hpp"
#include "runtime/conversion/staged_stores.hpp"
#include "runtime/disk/startup_checks.hpp"
#include "runtime/keyspaces/hosted_replica.hpp"
#include "runtime/salvage/replica_salvage.hpp"
#include "runtime/salvage/tolerant_copy.hpp"
#include "runtime/stores/replica_files.hpp"

namespace kvstore::node::runtime {
namespace {

namespace fs = std::filesystem;

class Salvage {
 public:
  Salvage(const ProcessOptions& options, const SalvageRequest& request, const SalvageReport& report)
      : process_(options),
        request_(request),
        report_(report),
        options_(with_old_plugins(options)) {}
  Salvage(const Salvage&) = delete;
  ~Salvage() { (void)remove_folder(work_); }

  Status run() {
    if (Status s = open(); !s.ok()) return s;
    if (!request_.keyspace.empty()) return save(request_.keyspace, request_.file);
    std::vector<std::pair<std::string, Status>> outcomes;
    outcomes.emplace_back(kDefaultKeyspace, save(std::string(kDefaultKeyspace), request_.file));
    for (const std::string& name : hosted_keyspaces())
      outcomes.emplace_back(name, save(name, request_.file + '.' + name));
    if (outcomes.size() == 1) return outcomes.front().second;
    std::erase_if(outcomes, [](const auto& one) { return one.second.ok(); });
    if (outcomes.empty()) return Status();
    std::string problems;
    for (const auto& [name, status] : outcomes)
      problems +=
          fmt::format("{}keyspace '{}': {}", problems.empty() ? "" : "; ", name, status.message());
    return {outcomes.front().second.code(), problems};
  }

 private:
  Status open() {
    const Result<std::optional<IdentityFile>> found = read_identity(source_);
    if (!found) return found.status();
    node_ = found->value_or(IdentityFile());
    if (!node_.id && layout::has(source_, layout::kLog))
      return invalid(layout::path(source_, layout::kIdentity) +
                     " is missing, and a salvage needs it");
    if (node_.cluster == wire::ClusterId{}) return invalid(source_ + " has no data of a cluster");
    std::error_code error;
    const fs::path file = fs::absolute(request_.file, error);
    if (*fs::relative(file, source_, error).begin() != "..")
      return invalid(file.string() + " must be outside the data directory");
    // DataDirLock would need write access.
    lock_ = sdk::Fd(::open(layout::path(source_, layout::kLock).c_str(), O_RDONLY | O_CLOEXEC));
    if (lock_.get() < 0 && errno != ENOENT) return io_error("cannot read the lock of", source_);
    if (lock_.get() >= 0 &&
        ::flock(lock_.get(), (request_.is_in_place ? LOCK_EX : LOCK_SH) | LOCK_NB) != 0)
      return {Code::kBusy, "a node is using " + source_ + ": stop it first"};
    if (Status s = check_identity(options_, process_.name, node_); !s.ok()) return s;
    if (Status s = keys_.open(source_, &node_, process_.master_keys); !s.ok()) return s;
    const std::string work = request_.file + ".work";
    if (!fs::create_directory(work, error)) {
      if (error) return io_error("cannot create", work, error);
      return invalid(work + " already exists: delete it if an interrupted salvage has left it");
    }
    work_ = work;
    if (!request_.is_in_place) options_.data_dir = work_ + "/data";
    files_ = read_replica_files(source_, node_.id, keys_.keyring(), node_.has_hosted);
    return Status();
  }

  // Also names the keyspaces that only other nodes can save.
  std::set<std::string> hosted_keyspaces() const {
    std::set<std::string> names;
    if (!files_) {
      const auto folders = layout::list_replicas(source_);
      for (const auto& folder : folders ? *folders : std::vector<layout::ReplicaFolder>())
        names.insert(folder.keyspace);
      return names;
    }
    for (const Keyspace& keyspace : files_->record.catalog->keyspaces) {
      std::set<std::string> nodes;
      for (const ReplicaInfo& replica : keyspace.replicas) nodes.insert(replica.node_name);
      if (choose_replica(keyspace.name).second) {
        names.insert(keyspace.name);
      } else if (nodes.size() > nodes.count(node_.name)) {
        KVS_LOG(kWarn, "server", "{} has no replica of the keyspace {}: salvage it on {}", source_,
                keyspace.name, fmt::format("{}", fmt::join(nodes, ", ")));
      } else if (!node_.former_id) {
        names.insert(keyspace.name);  // its loss is an error
      }
    }
    return names;
  }

  // During a recovery, the survivor has the data until this node has completed its copy.
  std::pair<const Keyspace*, raft::NodeId> choose_replica(const std::string& name) const {
    const auto is_here = [this](raft::NodeId id) {
      return id <= files_->record.newest_created && files_->folders.contains(id);
    };
    const Keyspace* keyspace = files_->record.catalog->find(name);
    if (const Keyspace* old = files_->record.catalog->predecessor(name);
        old != nullptr && old->group < keyspace->group &&
        !is_here(keyspace->founders.members.front().id) &&
        std::ranges::any_of(old->replicas, is_here, &ReplicaInfo::id))
      keyspace = old;
    raft::NodeId chosen;
    if (keyspace == nullptr) return {nullptr, chosen};
    for (const ReplicaInfo& replica : keyspace->replicas) {
      if (is_here(replica.id) && (!chosen || replica.id < chosen)) chosen = replica.id;
    }
    return {keyspace, chosen};
  }

  Status save(const std::string& name, const std::string& file) {
    if (std::error_code ignored; fs::exists(file, ignored))
      return invalid(fs::absolute(file, ignored).string() + " already exists");
    SalvagedReplica replica{options_, node_.cluster, node_.id, node_.name, work_};
    std::string folder = source_;
    if (name != kDefaultKeyspace) {
      if (!files_) return files_.status();
      const auto [keyspace, id] = choose_replica(name);
      if (keyspace == nullptr) return keyspace_not_found(name);
      if (!id) return invalid(fmt::format("this node has no replica of the keyspace '{}'", name));
      folder = files_->folders.at(id);
      replica = {replica_options(options_, *keyspace,
                                 layout::replica_folder(options_.data_dir, name, id.value)),
                 keyspace->cluster, id, node_.name, work_};
    }
    Status status = check_mark(name, folder);
    if (status.ok()) status = prepare(folder, &replica);
    if (status.ok()) status = write(replica, file);
    if (!request_.is_in_place) (void)remove_folder(options_.data_dir);
    return status;
  }

  Status check_mark(const std::string& name, const std::string& folder) const {
    const Result<std::string> damage = final_damage_of(source_, name, folder);
    if (!damage || damage->empty()) return damage.status();
    if (!request_.accepts_damage) {
      return corrupt(fmt::format(
          "{} was found damaged ({}); try another node, or --salvage-damaged", folder, *damage));
    }
    KVS_LOG(kWarn, "server",
            "ignoring the damage in {}, whose data may differ from the cluster's: {}", folder,
            *damage);
    return Status();
  }

  // Copies only the stores that the keyspace needs, because the others may be large.
  Status prepare(const std::string& folder, SalvagedReplica* replica) const {
    const std::string& dir = options_.data_dir;
    const bool is_hosted = folder != source_;
    Status status = request_.is_in_place
                        ? mark_salvaged(source_)
                        : copy_entries(folder, replica->options.data_dir,
                                       {layout::kLog, layout::kState, layout::kConverting});
    if (status.ok() && !request_.is_in_place) status = copy_node_files(source_, dir);
    if (status.ok() && !request_.is_in_place && is_hosted)
      status = copy_entries(
          source_, dir,
          {layout::kJournal, layout::kNewJournal, layout::kOldJournal, layout::kConverting});
    if (status.ok() && files_) status = settle_staged_stores(dir, node_, keys_.keyring());
    if (!status.ok() || !is_hosted) return status;
    // The end of a conversion deletes the journal.
    const Result<ReplicaFiles> settled = read_replica_files(dir, node_.id, keys_.keyring(), true);
    if (settled && settled->has_journal && !request_.skips_journal) replica->journal = &options_;
    return settled.status();
  }

  Status write(const SalvagedReplica& replica, const std::string& file) const {
    const std::string temporary = work_ + "/snapshot";
    const Result<Losses> losses =
        salvage_replica(replica, keys_, process_.master_keys.key, temporary);
    if (!losses) return in_source(losses.status());
    std::error_code ignored;
    if (Status s = rename_durably(temporary, fs::absolute(file, ignored)); !s.ok()) return s;
    report_.on_saved(file);
    for (const std::string& what : losses->descriptions)
      report_.on_lost(replica.options.keyspace, in_source(corrupt(what)).message());
    if (!losses->is_serious) return Status();
    return corrupt(file + " has all that could be read, but lacks what is listed above");
  }

  // Errors name the files of the copy, which is about to be deleted.
  Status in_source(const Status& status) const {
    std::error_code ignored;
    std::string text = status.message();
    for (const std::string& copy :
         {fs::weakly_canonical(fs::absolute(options_.data_dir, ignored), ignored).string(),
          options_.data_dir}) {
      if (!request_.is_in_place) boost::replace_all(text, copy, source_);
    }
    return {status.code(), text};
  }

  const ProcessOptions& process_;
  const SalvageRequest& request_;
  const SalvageReport& report_;
  const std::string source_ = process_.replica.data_dir;
  ReplicaOptions options_;  // of `default`, in the directory that is changed
  sdk::Fd lock_;
  IdentityFile node_;
  KeyringFile keys_;
  Result<ReplicaFiles> files_ = ReplicaFiles();
  std::string work_;
};

}  // namespace

Status salvage(const ProcessOptions& options, const SalvageRequest& request,
               const SalvageReport& report) {
  return Salvage(options, request, report).run();
}

}  // namespace kvstore::node::runtime
