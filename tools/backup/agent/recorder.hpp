// Records the changes of a cluster in change files.
#pragma once

#include <thread>

#include "backup/agent/lease_ttls.hpp"
#include "backup/agent/rule_reader.hpp"
#include "backup/agent/session.hpp"
#include "backup/change_file.hpp"

namespace kvstore::backup {

// The watch thread appends to the open file.  The upload thread closes it at each interval, adds
// the rules, and stores it.  While the destination is slow, the open file grows.  When it is full,
// the watch waits, and the changes stay in the history of the cluster.
//
// Before each new connection of the watch, the history of the cluster is checked.
//
// After any failure in the middle of a revision, the open file is discarded and read again.
class Recorder {
 public:
  // Starts the threads.  Records the revisions after `revision`.
  Recorder(Session& session, uint64_t revision);
  // Stops the session.
  ~Recorder();

  // Call at each tick with the revision of the cluster.  A server that has lost its leader keeps a
  // watch open without delivering anything.  The watch then moves to the next server.
  void check_progress(uint64_t revision);
  // Reports a revision without changes, which no watch delivers, and a time that precedes it.
  void add_mark(const ChangeFile& mark);
  // Stores everything up to `revision`.  Returns false if that is not done at `deadline`.
  bool flush(uint64_t revision, Clock::time_point deadline);
  // Returns true if no change of a key up to `revision` remains to be stored.
  bool has_stored(uint64_t revision);

 private:
  using Lock = std::unique_lock<std::mutex>;
  using Failure = std::optional<client::Error>;

  struct ClosedFile {
    std::unique_ptr<ChangeWriter> writer;
    ChangeFile file;
  };

  void run_watches();
  Failure check_history(size_t server, client::Client& reader);
  Failure watch(client::Client& watcher, client::Client& reader);
  Failure record(client::Client& reader, const client::Change& change);
  Failure append(const Change& change, bool more);
  Failure skip_gap(client::Client& reader, const std::string& reason);

  void run_uploads();
  Status complete(const ClosedFile& closed);
  void upload(const ClosedFile& closed);

  // These require the mutex.
  void pass_mark();
  Status open_file();
  void close_file();
  void discard_file();
  // Makes the watch read the revisions from `first` on again.
  void rewind(uint64_t first, const Status& why);
  // Returns true if a file is needed for rules that no revision has followed, and sets its time.
  bool begin_rules_file();
  // Returns true if the open file can be closed.
  bool has_revisions() const { return position_ >= first_ && file_time_ms() != 0; }
  uint64_t file_time_ms() const { return std::max(time_ms_, mark_time_ms_); }

  Session& session_;
  Monitor& monitor_;

  // Watch thread only.
  LeaseTtls leases_;
  uint64_t last_time_ms_ = 0;  // of the last change

  // Upload thread only.
  RuleReader rule_reader_{session_};

  std::mutex mutex_;
  std::condition_variable changed_;
  std::unique_ptr<ChangeWriter> writer_;   // the open file; null while it has no changes
  uint64_t first_;                         // its first revision
  uint64_t position_;                      // it is complete up to this revision
  uint64_t time_ms_ = 0;                   // the latest time in it; 0: it has none
  uint64_t mark_time_ms_ = 0;              // of a mark that no change has followed; 0: none
  std::optional<ChangeFile> mark_;         // waits for the revisions before it
  std::optional<ChangeFile> last_seen_;    // the newest change or mark, and its time
  std::optional<ChangeFile> last_change_;  // likewise, but never a mark
  bool is_in_revision_ = false;            // it has a part of the revision after position_
  bool is_urgent_ = false;                 // it must be stored now, even without changes
  bool must_close_ = false;                // the watch thread closes it at the end of the revision
  std::optional<ClosedFile> closed_;       // waits for the upload thread
  uint64_t closed_revision_ = 0;           // the end of the last file that was closed
  uint64_t rules_file_end_ = 0;            // the end of the event of the last begin_rules_file()
  client::CancelToken watch_cancel_;       // ends the current watch
  bool is_recording_ = false;              // the watch thread is busy with a change
  bool is_uploading_ = false;              // a closed file has not been stored yet
  bool is_flushing_ = false;               // flush() waits for position_
  uint64_t awaited_revision_ = 0;          // see check_progress(); 0: none
  Clock::time_point awaited_since_;

  std::thread watch_thread_, upload_thread_;
};

}  // namespace kvstore::backup
