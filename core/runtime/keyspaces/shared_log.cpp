#include "runtime/keyspaces/shared_log.hpp"

#include <utility>

namespace kvstore::node::runtime {
namespace {

// For the encryption.  No keyspace has this number.
constexpr uint64_t kJournalGroup = UINT64_MAX;

}  // namespace

Status SharedLog::check(const ReplicaOptions& options) {
  return StoreOpener().claim_log(options, /*may_create=*/false, "journal");
}

Status SharedLog::open(ReplicaOptions options, const KeyringFile& keys, bool may_create,
                       FatalFn fatal) {
  if (Status s = folder_.claim_log(options, may_create, "journal"); !s.ok()) return s;
  options.group = kJournalGroup;
  Status status = folder_.open_log(options, keys, &store_);
  if (status.ok())
    status = read_whole_log(store_, [this](const raft::Entry& e) { return journal_.restore(e); });
  if (status.ok()) status = journal_.start();
  if (!status.ok())
    return {status.code(), options.data_dir + "/journal: " + status.message(), status.reason()};
  writer_.emplace(&journal_, std::move(fatal));
  return Status();
}

Status SharedLog::check_replica(raft::NodeId replica, const ReplicaOptions& options,
                                const KeyringFile& keys,
                                FunctionRef<Status(const Status&)> on_unreadable) const {
  if (!journal_.has_records(replica)) return Status();
  StoreOpener folder;
  plugin::LogStore log;
  Status status = folder.claim(options, /*is_fresh=*/false, /*restores=*/false);
  if (status.ok()) status = folder.open_log(options, keys, &log);
  if (!status.ok()) return on_unreadable(status);
  status = journal_.check(replica, StoredLog(&log));
  if (status.ok()) return status;
  // This concerns all replicas, because the journal may be the old copy.
  return {status.code(),
          "the journal does not fit keyspace '" + options.keyspace + "': " + status.message()};
}

}  // namespace kvstore::node::runtime
