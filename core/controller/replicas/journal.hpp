// Makes the writes to the logs of many replicas durable with one sync.
//
// A write goes to the journal, which is synced, and then to the replica's log, which is not.  After
// a crash, the log gets it again.  ../keyspaces/README.md has the format.
//
// Lifecycle: restore() for each entry of the journal, then start().  It is unusable after an error.
// Concurrency: one thread at a time.  Calls block on the disk.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "base/function_ref.hpp"
#include "base/status.hpp"
#include "raft/output.hpp"

namespace kvstore::node {

// A log as a plugin keeps it.
class WritableLog {
 public:
  struct Extent {
    raft::LogId base, last;
    raft::HardState hard_state;
  };
  virtual ~WritableLog() = default;
  // With `syncs`, this write and all earlier ones are durable on return.
  virtual Status write(const raft::LogWrite& write, bool syncs) = 0;
  virtual Status compact(raft::LogId upto) = 0;
  virtual Result<Extent> extent() const = 0;
};

class Journal {
 public:
  struct Limits {
    // A larger write bypasses the journal, because writing it twice costs more than a sync.
    uint64_t write_bytes_max = 128 << 10;
    // A replica's log is synced once the journal has grown by this much since its oldest record.
    uint64_t lag_bytes = 16 << 20;
  };
  struct Write {
    raft::NodeId replica;
    raft::LogWrite write;
  };

  // `file` must outlive this object.
  Journal(WritableLog* file, Limits limits) : file_(file), limits_(limits) {}

  Status restore(const raft::Entry& record);
  Status start();
  // Continues in a file that is now empty.  On return, no member needs the old one.
  Status start_again();

  bool has_records(raft::NodeId replica) const { return members_.contains(replica); }
  // Before attach().  CORRUPT if the records show that the log or the journal is an old copy.
  Status check(raft::NodeId replica, const WritableLog& log) const;
  // Before attach().  Returns the last of the restored entries, with which the log will end.
  std::optional<raft::LogId> last_restored(raft::NodeId replica) const;
  // Gives the log the writes that it may have lost, and settles it.  It must have passed check(),
  // and must exist until detach().
  Status attach(raft::NodeId replica, WritableLog* log);
  // Syncs the log and voids its records.  The caller may then change the log directly, until the
  // next write().  It may compact the log at any time.
  Status settle(raft::NodeId replica);
  Status detach(raft::NodeId replica);
  // Restored records are kept until their replica is attached, or until this function drops them.
  void drop_absent(FunctionRef<bool(raft::NodeId)> is_deleted);

  // Takes at most one write for each replica, and reports each as soon as it is durable.
  Status write(std::span<const Write> writes, FunctionRef<void(const Write&)> on_durable);

 private:
  struct Position {
    raft::Index index;   // of a record
    uint64_t bytes = 0;  // of the records before it
  };
  struct Member {
    // Null while its folder is missing.  The folder could come back, so its records then move to
    // the end instead of being voided, until drop_absent().
    WritableLog* log = nullptr;
    // The first of its records that count.  None: it is settled, and its log is durable.
    // * While this is set, the log is never ahead of the records, because repeating them would undo
    //   the later writes.  So it is settled before anything bypasses the journal.
    // * A write settles one member that is Limits::lag_bytes behind, and all that are twice as far.
    std::optional<Position> oldest;
    raft::LogWrite missed;  // the sum of the restored records; empty once it has a log
  };

  void add_record(raft::NodeId replica, const raft::LogWrite* write);
  Status sync_member(raft::NodeId replica, Member* member);
  Status limit_lag();
  Status flush();

  WritableLog* const file_;
  const Limits limits_;
  std::map<raft::NodeId, Member> members_;
  uint64_t compacted_bytes_ = 0;  // the file is never compacted past the `oldest` of a member
  Position end_;                  // of the next record
  raft::LogWrite added_;          // the records for the next flush(), which end just before `end_`
};

}  // namespace kvstore::node
