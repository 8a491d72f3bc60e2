#include "runtime/keyspaces/shared_log.hpp"

#include <utility>

#include "base/log.hpp"
#include "data_dir/layout.hpp"

namespace kvstore::node::runtime {
namespace {

// For the encryption.  No keyspace has this number.
constexpr uint64_t kJournalGroup = UINT64_MAX;

// Between the two renames of replace(), there is no journal.
Status finish_replacing(const std::string& dir) {
  if (!layout::lacks(dir, layout::kJournal) || !layout::has(dir, layout::kOldJournal) ||
      !layout::has(dir, layout::kNewJournal))
    return Status();
  return rename_durably(layout::path(dir, layout::kNewJournal),
                        layout::path(dir, layout::kJournal));
}

}  // namespace

Status SharedLog::check(const ReplicaOptions& options) {
  if (Status s = finish_replacing(options.data_dir); !s.ok()) return s;
  return StoreOpener().claim_log(options, /*may_create=*/false, layout::kJournal);
}

Status SharedLog::open_store(ReplicaOptions options, const KeyringFile& keys, bool may_create,
                             const char* folder) {
  store_.close();
  StoreOpener& opener = folder_.emplace();
  if (Status s = opener.claim_log(options, may_create, folder); !s.ok()) return s;
  options.group = kJournalGroup;
  return opener.open_log(options, keys, &store_);
}

Status SharedLog::open(const ReplicaOptions& options, const KeyringFile& keys, bool may_create,
                       FatalFn fatal) {
  Status status = open_store(options, keys, may_create, layout::kJournal);
  if (status.ok())
    status = read_whole_log(store_, [this](const raft::Entry& e) { return journal_.restore(e); });
  if (status.ok()) status = journal_.start();
  if (!status.ok())
    return {status.code(),
            layout::path(options.data_dir, layout::kJournal) + ": " + status.message(),
            status.reason()};
  writer_.emplace(&journal_, std::move(fatal));
  return Status();
}

Status SharedLog::repeat(raft::NodeId replica, plugin::LogStore* log) {
  LogWriter::Log attached{replica, StoredLog(log), nullptr};
  Status repeated = writer()->add(&attached);
  writer()->remove(&attached);
  return repeated;
}

void SharedLog::check_files(std::function<Status(const Status&)> on_error) {
  writer()->post([this, fail = std::move(on_error)] {
    Status found = folder_.value().check_in_place();
    if (found.ok()) found = store_.check_files();
    return found.code() == Code::kCorrupt ? fail(found) : Status();
  });
}

// A failed read may poison the store, so no other thread must be writing to it.
void SharedLog::verify(std::function<Status(const Status&)> on_error, LogScan scan) {
  writer()->post([this, scan, fail = std::move(on_error)]() mutable {
    const Status read = scan.step(store_);
    if (read.ok()) verify(fail, scan);
    if (!kv::is_damage(read)) return Status();
    return fail({read.code(), "the folder journal: " + read.message()});
  });
}

Status SharedLog::replace(const ReplicaOptions& options, const KeyringFile& keys) {
  const std::string& dir = options.data_dir;
  const std::string current = layout::path(dir, layout::kJournal);
  const std::string old = layout::path(dir, layout::kOldJournal);
  const std::string next = layout::path(dir, layout::kNewJournal);
  Status status = remove_folder(old);
  if (status.ok()) status = remove_folder(next);
  if (status.ok()) status = open_store(options, keys, /*may_create=*/true, layout::kNewJournal);
  if (status.ok()) status = journal_.start_again();
  store_.close();
  if (status.ok() && !layout::lacks(dir, layout::kJournal)) status = rename_durably(current, old);
  if (status.ok()) status = rename_durably(next, current);
  if (!status.ok()) return status;
  return open_store(options, keys, /*may_create=*/false, layout::kJournal);
}

void SharedLog::remove_replaced(const ReplicaOptions& options) {
  if (Status s = remove_folder(layout::path(options.data_dir, layout::kOldJournal)); !s.ok())
    KVS_LOG(kWarn, "keyspace", "{}", s.message());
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
