#include "runtime/keyspaces/shared_log.hpp"

#include <cstdio>
#include <utility>

#include <fcntl.h>

#include "base/log.hpp"
#include "runtime/stores/replica_files.hpp"

namespace kvstore::node::runtime {
namespace {

// For the encryption.  No keyspace has this number.
constexpr uint64_t kJournalGroup = UINT64_MAX;
constexpr const char* kReplacedJournal = "journal.replaced";

}  // namespace

Status SharedLog::check(const ReplicaOptions& options) {
  return StoreOpener().claim_log(options, /*may_create=*/false, "journal");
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
  Status status = open_store(options, keys, may_create, "journal");
  if (status.ok())
    status = read_whole_log(store_, [this](const raft::Entry& e) { return journal_.restore(e); });
  if (status.ok()) status = journal_.start();
  if (!status.ok())
    return {status.code(), options.data_dir + "/journal: " + status.message(), status.reason()};
  writer_.emplace(&journal_, std::move(fatal));
  return Status();
}

// A failed read may poison the store, so no other thread must be writing to it.
void SharedLog::verify(std::function<Status(const Status&)> on_error, LogScan scan) {
  writer()->post([this, scan, fail = std::move(on_error)]() mutable {
    const Status read = scan.step(store_);
    if (read.ok()) verify(fail, scan);
    if (!is_fatal_state_error(read.code())) return Status();
    return fail({read.code(), "the folder journal: " + read.message()});
  });
}

Status SharedLog::replace(const ReplicaOptions& options, const KeyringFile& keys) {
  const std::string current = options.data_dir + "/journal";
  const std::string other = options.data_dir + '/' + kReplacedJournal;
  Status status = remove_replica_folder(other);
  if (status.ok()) status = open_store(options, keys, /*may_create=*/true, kReplacedJournal);
  if (status.ok()) status = journal_.start_again();
  if (!status.ok()) return status;
  store_.close();
  if (::renameat2(AT_FDCWD, other.c_str(), AT_FDCWD, current.c_str(), RENAME_EXCHANGE) != 0)
    return io_error("cannot replace", current);
  if (Status s = make_durable_directory(options.data_dir); !s.ok()) return s;
  return open_store(options, keys, /*may_create=*/false, "journal");
}

void SharedLog::remove_replaced(const ReplicaOptions& options) {
  if (Status s = remove_replica_folder(options.data_dir + '/' + kReplacedJournal); !s.ok())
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
