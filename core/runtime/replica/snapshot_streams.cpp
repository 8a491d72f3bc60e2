#include "runtime/replica/snapshot_streams.hpp"

#include <future>
#include <optional>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "base/log.hpp"
#include "node/outgoing_snapshot.hpp"
#include "runtime/clock.hpp"
#include "runtime/replica/apply_thread.hpp"
#include "runtime/stores/restore_pairs.hpp"
#include "wire/snapshot_stream.hpp"

namespace kvstore::node::runtime {
namespace {

struct StagedRestore : StagedSnapshot {
  explicit StagedRestore(std::shared_ptr<plugin::Restore> r) : restore(std::move(r)) {}
  std::shared_ptr<plugin::Restore> restore;
};

}  // namespace

// Receives one stream on the transport's thread. finish() waits for the Node's decision and for the
// install, if any. Its result goes to the sender.
class SnapshotStreams::Incoming : public plugin::RxStream {
 public:
  Incoming(SnapshotStreams* owner, wire::SnapshotHeader header,
           std::shared_ptr<plugin::Restore> restore)
      : owner_(owner),
        header_(std::move(header)),
        restore_(std::move(restore)),
        reader_([this](std::span<const wire::SnapshotPair> pairs) {
          return put_pairs(restore_.get(), pairs);
        }) {}

  Status write(Bytes chunk) override {
    if (Status s = check_wanted(); !s.ok()) return s;
    owner_->received_bytes_ += chunk.size();
    return reader_.feed(chunk);
  }

  Status finish() override {
    if (Status s = reader_.finish(); !s.ok()) return s;
    if (Status s = wire::take_configuration(reader_, &header_); !s.ok()) return s;
    auto staged = std::make_shared<std::unique_ptr<StagedSnapshot>>(
        std::make_unique<StagedRestore>(std::move(restore_)));
    const auto end = std::chrono::steady_clock::now() +
                     std::chrono::milliseconds(owner_->parts_.finish_timeout_ms);
    for (;;) {
      if (const std::optional<Status> decision = offer(staged, end)) return *decision;
      if (Status s = check_wanted(); !s.ok()) return s;
      if (std::chrono::steady_clock::now() > end) return not_in_time();
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
  }

  void abort(Code why) override {
    KVS_LOG(kWarn, "snapshot", "incoming snapshot aborted: {}", code_name(why));
    restore_.reset();
  }

 private:
  static Status not_in_time() { return {Code::kTimeout, "the snapshot was not installed in time"}; }

  Status check_wanted() const {
    if (owner_->stopping_) return {Code::kCancelled, "the node is shutting down"};
    if (owner_->parts_.state->is_replacing())
      return {Code::kBusy, "a mirror's base is being installed"};
    return Status();
  }

  // Returns nullopt while committed entries are unapplied. One of them may install a mirror's base,
  // and would wait for this restore while the install waits for that entry.
  std::optional<Status> offer(const std::shared_ptr<std::unique_ptr<StagedSnapshot>>& staged,
                              std::chrono::steady_clock::time_point end) {
    auto decided = std::make_shared<std::promise<std::optional<Status>>>();
    auto decision = decided->get_future();
    owner_->parts_.raft_thread->post([node = owner_->node_, staged, decided, header = header_] {
      const raft::Index commit = node->raft().commit_index();
      if (!node->failed() && node->raft().applied_index() < commit &&
          commit < header.meta.last.index)
        return decided->set_value(std::nullopt);
      raft::SnapshotStaged event{{header.from}, {header.term}, header.meta};
      node->on_snapshot_staged(std::move(event), header.cluster, std::move(*staged),
                               [decided](const Status& status) { decided->set_value(status); });
    });
    // During shutdown, the raft thread drops the task or the Node fails it. The wait is always
    // bounded.
    while (decision.wait_for(std::chrono::milliseconds(100)) != std::future_status::ready) {
      if (owner_->stopping_ || std::chrono::steady_clock::now() > end) return not_in_time();
    }
    try {
      return decision.get();
    } catch (const std::future_error&) {  // the raft thread stopped before running the task
      return Status(Code::kCancelled, "the node is shutting down");
    }
  }

  SnapshotStreams* owner_;
  wire::SnapshotHeader header_;
  std::shared_ptr<plugin::Restore> restore_;
  wire::SnapshotReader reader_;
};

void SnapshotStreams::stop() {
  begin_stop();
  sender_.stop();
}

void SnapshotStreams::send(raft::NodeId peer, raft::Term term) {
  ++sends_;
  const Outgoing task{peer, term,
                      parts_.link != nullptr ? parts_.link->keyspace().node_of(peer) : peer,
                      node_->membership().is_host_only(peer)};
  sender_.push([this, task] {
    raft::LogId last;
    Status sent = stream_in_turn(task, &last);
    --sends_;
    KVS_LOG(kInfo, "snapshot", "to={:016x} index={}: {}", task.peer.value, last.index.value,
            sent.to_string());
    parts_.raft_thread->post([node = node_, peer = task.peer, code = sent.code(), last] {
      node->on_snapshot_sent(peer, code, last);
    });
  });
}

Status SnapshotStreams::handle_read_error(const Status& why) {
  if (kv::is_damage(why)) parts_.on_failed_read(why);
  return why;
}

Status SnapshotStreams::stream_in_turn(const Outgoing& task, raft::LogId* last) {
  if (task.is_small) return stream_to(task, last);
  bool has_slot = false;
  wait_until(UINT32_MAX, [&] {
    has_slot = has_slot || !parts_.slots->sending.exchange(true);
    return has_slot || stopping_;
  });
  if (!has_slot) return {Code::kCancelled, "the node is shutting down"};
  Status sent = stream_to(task, last);
  parts_.slots->sending = false;
  return sent;
}

Status SnapshotStreams::stream_to(const Outgoing& task, raft::LogId* last) {
  Result<std::unique_ptr<kv::View>> view = parts_.state->open_view();
  if (!view) return handle_read_error(view.status());
  Result<kv::AppliedMark> mark = (*view)->applied();
  if (!mark) return handle_read_error(mark.status());
  Result<uint32_t> level = kv::read_feature_level(**view);
  if (!level) return handle_read_error(level.status());
  Result<wire::SnapshotHeader> header =
      outgoing_header(*mark, *level, task.term, parts_.self, parts_.cluster());
  if (!header) return handle_read_error(header.status());
  *last = header->meta.last;
  Result<std::vector<kv::ScanOptions>> ranges = snapshot_ranges(*header, task.peer);
  if (!ranges) return ranges.status();
  std::string encoded = wire::encode_snapshot_header(*header);
  if (parts_.link != nullptr) encoded.insert(0, wire::replica_frame_head(parts_.self, task.peer));
  Result<plugin::TxStream> stream =
      parts_.transport->stream_open(task.node.value, encoded, 0, parts_.chunk_timeout_ms);
  if (!stream) return stream.status();
  Status sent = Status();
  const auto write = [&](Bytes chunk) {
    sent = stopping_ ? Status(Code::kCancelled, "the node is shutting down")
                     : stream->write(chunk, parts_.chunk_timeout_ms);
    return sent;
  };
  Status written =
      wire::write_snapshot(**view, write, header->meta.configuration.encode(), std::move(*ranges));
  // Dropping the stream aborts it: the receiver keeps nothing of a state that cannot be read.
  if (!written.ok()) {
    return sent.ok() ? handle_read_error(written) : written;
  }
  return stream->finish(parts_.finish_timeout_ms);
}

Result<std::unique_ptr<plugin::RxStream>> SnapshotStreams::accept(raft::NodeId from,
                                                                  Bytes encoded) {
  Result<wire::SnapshotHeader> header = wire::decode_snapshot_header(encoded);
  if (!header) return header.status();
  if (header->from != from.value)
    return Status(Code::kInvalid, "the snapshot header names a different sender");
  wire::ClusterId cluster = parts_.cluster();
  if (cluster != wire::ClusterId{} && cluster != header->cluster) {
    return Status(Code::kIncompatible, "the snapshot belongs to another cluster");
  }
  const std::shared_ptr<SnapshotSlots> slots = parts_.is_host_only() ? own_slots_ : parts_.slots;
  if (stopping_ || slots->receiving.exchange(true)) {
    return Status(Code::kBusy, "another snapshot is being received");
  }
  received_bytes_ = 0;
  parts_.on_feature_level(header->feature_level);
  Result<plugin::Restore> opened = parts_.state->restore();
  if (!opened) {
    slots->receiving = false;
    return opened.status();
  }
  // Accept the next snapshot only after this restore is destroyed, wherever it is queued until
  // then.
  std::shared_ptr<plugin::Restore> restore(new plugin::Restore(std::move(*opened)),
                                           [slots](plugin::Restore* done) {
                                             delete done;
                                             slots->receiving = false;
                                           });
  KVS_LOG(kInfo, "snapshot", "receiving from={:016x} index={}", header->from,
          header->meta.last.index.value);
  return std::unique_ptr<plugin::RxStream>(
      std::make_unique<Incoming>(this, std::move(*header), std::move(restore)));
}

void SnapshotStreams::install(std::unique_ptr<StagedSnapshot> staged,
                              const raft::SnapshotMeta& meta) {
  ApplyThread::Replace replace;
  if (const auto* own = dynamic_cast<const RenewedState*>(staged.get())) {
    replace = [this, renewal = own->renewal](const kv::AppliedMark& mark) {
      const Status written = kv::renew_state(parts_.state, renewal, mark);
      return written.ok() ? parts_.apply->sync_now().status() : written;
    };
  } else {
    replace = std::bind_front(&plugin::Restore::commit,
                              std::move(static_cast<StagedRestore*>(staged.get())->restore));
  }
  // Replace the state first, then the log. After a crash in between, recover() resets the log.
  parts_.apply->install(std::move(replace), meta, [this, meta](const AppliedReport& report) {
    parts_.log->reset(meta.last, [this, meta, report] {
      parts_.raft_thread->post(
          [node = node_, meta, report] { node->on_snapshot_installed(meta, report); });
    });
  });
}

}  // namespace kvstore::node::runtime
