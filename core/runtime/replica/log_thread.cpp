#include "runtime/replica/log_thread.hpp"

#include <utility>

namespace kvstore::node::runtime {

LogThread::LogThread(plugin::LogStore* store, raft::NodeId replica, LogWriter* shared,
                     ThreadPool* pool, Callbacks callbacks)
    : store_(store),
      callbacks_(std::move(callbacks)),
      own_writer_(shared == nullptr ? std::make_unique<LogWriter>(nullptr, callbacks_.fatal)
                                    : nullptr),
      writer_(shared != nullptr ? shared : own_writer_.get()),
      log_{replica, StoredLog(store, callbacks_.contain), callbacks_.persisted},
      reader_(pool) {}

Status LogThread::start() {
  Status added = writer_->add(&log_);
  is_added_ = added.ok();
  return added;
}

void LogThread::stop() {
  if (std::exchange(is_added_, false)) writer_->remove(&log_);
  reader_.stop();
}

void LogThread::read_entries(const raft::LoadRequest& request) {
  raft::EntriesLoaded loaded;
  loaded.peer = request.peer;
  loaded.first = request.first;
  Status status =
      runtime::read_entries(*store_, request.first.value, request.last - request.first + 1,
                            &loaded.entries, request.bytes_max);
  // Entries for a peer may be applied already.  They are then dropped, and it gets a snapshot.
  if (kv::is_damage(status) && request.peer) {
    callbacks_.on_failed_read(status);
    loaded.entries.clear();
    status = Status(Code::kBusy);
  }
  loaded.code = status.code();
  // Raft retries a read that failed temporarily.
  const bool transient = status.code() == Code::kNoMemory || status.code() == Code::kBusy;
  const bool expected =
      status.ok() || transient || status.code() == Code::kCompacted || status.code() == Code::kEnd;
  if (!expected) {
    callbacks_.fatal(status);
    return;
  }
  callbacks_.loaded(std::move(loaded));
}

}  // namespace kvstore::node::runtime
