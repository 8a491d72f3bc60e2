// Keys, ranges, watches and snapshots.
#include <algorithm>
#include <optional>

#include <kvstore/sdk/guard.hpp>

#include "native/service.hpp"
#include "rpc/subscription.hpp"

namespace kvstore::grpc::native {
namespace {

constexpr uint64_t kPageItemsMax = 1000;
// By default, gRPC's libraries refuse a message above 4 MiB.
constexpr uint64_t kGetValueBytesMax = 3 << 20;
constexpr uint64_t kHeartbeatNs = 5000 * kMillisecondNs;

kvs_read_options read_options_of(const v1::ReadOptions& options) {
  require(v1::ReadOptions::Consistency_IsValid(options.consistency()),
          "consistency: unknown value");
  require(options.max_staleness_ms() == 0 || options.consistency() == v1::ReadOptions::STALE,
          "max_staleness_ms: requires the consistency STALE");
  // The enum has the values of KVS_READ_*.
  kvs_read_options out =
      read_options(static_cast<uint32_t>(options.consistency()), options.revision());
  out.min_revision = options.min_revision();
  out.max_staleness_ms = options.max_staleness_ms();
  return out;
}

// A client that stops reading must not keep a reader or a snapshot open.
Task<> send_chunk(Call& call, v1::Chunk* chunk) {
  const Options& options = call.context().options;
  const uint64_t limit_ms =
      options.send_timeout_ms +
      kChunkBytes * 1000 / std::max<uint64_t>(options.min_bytes_per_second, 1);
  call.release_memory();
  return send_piece(call, chunk, call.now_ns() + limit_ms * kMillisecondNs);
}

// Reads a range at one revision, one chunk at a time.
class ChunkReader {
 public:
  // Borrows the request.  A value that is too large for its item follows in pieces, if it has at
  // most `value_bytes_max`.
  ChunkReader(Call& call, const v1::ListRequest& request, uint64_t value_bytes_max)
      : call_(call),
        engine_(*call.context().engine),
        request_(request),
        value_bytes_max_(value_bytes_max),
        options_(read_options_of(request.read())),
        range_(range_of(request.range())),
        cursor_(request.cursor()),
        items_left_(request.limit() != 0 ? request.limit() : UINT64_MAX) {}

  // Fills an empty chunk.
  Task<> next(v1::Chunk* chunk) {
    chunk_ = chunk;
    const std::function<void()> step = [this] { fill(); };
    if (reader_) {
      try {
        co_await run_blocking(call_, step);
        co_return;
      } catch (const EngineError& error) {
        if (error.status != KVS_E_CANCELLED) throw;
      }
      // The reader has expired.  Continue with a new one at the same revision.
      reader_.reset();
      chunk->Clear();
    }
    const kvs_call caller = caller_of(call_, request_.header());
    const ReadCost cost = range_.kind == KVS_RANGE_KEY ? ReadCost::kSmall : ReadCost::kScan;
    co_await open_reader(call_, caller, options_, &reader_, step, cost);
  }

  // These are valid after next().
  bool is_done() const { return offset_ == large_bytes_ && (cursor_.empty() || items_left_ == 0); }
  const std::string& cursor() const { return cursor_; }

 private:
  void fill() {
    call_.check_active();
    options_ = read_options(KVS_READ_STALE, reader_->revision());
    chunk_->mutable_header()->set_revision(options_.revision);
    chunk_bytes_ = 0;
    offset_ < large_bytes_ ? read_piece() : read_items();
    call_.reserve_memory(chunk_bytes_);
  }

  void read_piece() {
    const kvs_slice key = sdk::slice(large_key_);
    kvs_error error = sdk::make_error();
    check(engine_.value_read(reader_->handle(), &key, offset_, kChunkBytes, sdk::append_to_string,
                             chunk_->mutable_data(), &error),
          error);
    chunk_bytes_ = chunk_->data().size();
    if (chunk_bytes_ == 0)
      throw EngineError(KVS_E_CORRUPT, "a value is shorter than its recorded size");
    offset_ += chunk_bytes_;
  }

  void read_items() {
    next_cursor_.clear();
    kvs_error error = sdk::make_error();
    const kvs_status status =
        range_.kind == KVS_RANGE_KEY
            ? engine_.get(reader_->handle(), &range_.key, on_item, this, &error)
            : scan(&error);
    if (status != KVS_E_END && status != KVS_E_NOT_FOUND) check(status, error);
    cursor_ = range_.kind == KVS_RANGE_KEY ? "" : next_cursor_;
    items_left_ -= static_cast<uint64_t>(chunk_->items_size());
  }

  kvs_status scan(kvs_error* error) {
    std::string start(sdk::view(range_.key)), end(sdk::view(range_.end));
    if (range_.kind == KVS_RANGE_PREFIX) end = end_of_prefix(start);
    if (!request_.reverse()) {
      start = std::max(start, cursor_);
    } else if (!cursor_.empty() && (end.empty() || cursor_ < end)) {
      end = cursor_;
    }
    kvs_range rest{sdk::slice(start), sdk::slice(end), KVS_RANGE_UNTIL, 0};
    if (end.empty()) rest.kind = KVS_RANGE_FROM;
    uint32_t flags = 0;
    if (request_.keys_only()) flags |= KVS_OP_KEYS_ONLY;
    if (request_.reverse()) flags |= KVS_OP_REVERSE;
    return engine_.scan(reader_->handle(), &rest, flags, std::min(items_left_, kPageItemsMax),
                        kChunkBytes, on_item, this, on_cursor, error);
  }

  // Returns false if the chunk must end, because the item's value follows.
  bool add(const kvs_item& item) {
    v1::Item* copy = chunk_->add_items();
    copy_item(item, !request_.keys_only(), copy);
    chunk_bytes_ += sizeof *copy + item.key.len + item.value.len;
    if (!copy->has_value_bytes() || item.value_bytes > value_bytes_max_) return true;
    copy->clear_value_omitted();
    large_key_ = copy->key();
    large_bytes_ = item.value_bytes;
    offset_ = 0;
    next_cursor_ = request_.reverse() ? large_key_ : large_key_ + '\0';
    return false;
  }

  static kvs_status on_item(void* self, const kvs_item* item) noexcept {
    try {
      return static_cast<ChunkReader*>(self)->add(*item) ? KVS_OK : KVS_E_END;
    } catch (const std::bad_alloc&) {
      return KVS_E_NO_MEMORY;
    }
  }
  static kvs_status on_cursor(void* self, const kvs_slice* key) noexcept {
    std::string& cursor = static_cast<ChunkReader*>(self)->next_cursor_;
    return cursor.empty() ? sdk::append_to_string(&cursor, key) : KVS_OK;
  }

  Call& call_;
  const kvs_engine& engine_;
  const v1::ListRequest& request_;
  const uint64_t value_bytes_max_;
  kvs_read_options options_;  // for the next reader
  const kvs_range range_;
  std::optional<Reader> reader_;

  std::string cursor_, next_cursor_;  // where the next scan resumes, before and after this chunk
  uint64_t items_left_;
  std::string large_key_;  // of the value that is being read
  uint64_t large_bytes_ = 0, offset_ = 0;
  v1::Chunk* chunk_ = nullptr;
  uint64_t chunk_bytes_ = 0;
};

Task<> read_key(Call& call, const v1::GetRequest& request, bool is_streamed, v1::Chunk* chunk) {
  require(!request.key().empty(), "key: must not be empty");
  v1::ListRequest list;
  list.mutable_header()->set_timeout_ms(request.header().timeout_ms());
  list.mutable_range()->set_key(request.key());
  if (request.has_read()) *list.mutable_read() = request.read();
  ChunkReader reader(call, list, is_streamed ? UINT64_MAX : kGetValueBytesMax);
  co_await reader.next(chunk);
  if (chunk->items().empty()) {
    v1::Error error = refusal(404, "not_found", "the key does not exist");
    *error.mutable_header() = chunk->header();
    throw error;
  }
  while (!reader.is_done()) {
    if (is_streamed) {
      co_await send_chunk(call, chunk);
      co_await reader.next(chunk);
    } else {
      v1::Chunk piece;
      co_await reader.next(&piece);
      chunk->mutable_items(0)->mutable_value()->append(piece.data());
    }
  }
}

Task<> handle_get(Call& call, const v1::GetRequest& request, v1::GetResponse* response) {
  v1::Chunk chunk;
  co_await read_key(call, request, /*is_streamed=*/false, &chunk);
  response->set_allocated_header(chunk.release_header());
  response->set_allocated_item(chunk.mutable_items()->ReleaseLast());
}

Task<> handle_download(Call& call, const v1::GetRequest& request, v1::Chunk* chunk) {
  return read_key(call, request, /*is_streamed=*/true, chunk);
}

Task<> handle_list(Call& call, const v1::ListRequest& request, v1::ListResponse* response) {
  ChunkReader reader(call, request, /*value_bytes_max=*/0);
  v1::Chunk chunk;
  co_await reader.next(&chunk);
  response->set_allocated_header(chunk.release_header());
  response->mutable_items()->Swap(chunk.mutable_items());
  response->set_cursor(reader.cursor());
}

Task<> handle_export(Call& call, const v1::ListRequest& request, v1::Chunk* chunk) {
  ChunkReader reader(call, request, /*value_bytes_max=*/UINT64_MAX);
  co_await reader.next(chunk);
  while (!reader.is_done()) {
    co_await send_chunk(call, chunk);
    co_await reader.next(chunk);
  }
  chunk->set_more(!reader.cursor().empty());
}

// Waits until this node's state satisfies the options, and returns its revision.
Task<uint64_t> await_state(Call& call, const v1::SaveSnapshotRequest& request) {
  require(request.read().revision() == 0, "revision: a snapshot always has the latest state");
  const kvs_call caller = caller_of(call, request.header());
  const kvs_read_options options = read_options_of(request.read());
  std::optional<Reader> reader;
  uint64_t revision = 0;
  const std::function<void()> take = [&] { revision = reader->revision(); };
  co_await open_reader(call, caller, options, &reader, take);
  co_return revision;
}

Task<> handle_save_snapshot(Call& call, const v1::SaveSnapshotRequest& request, v1::Chunk* chunk) {
  const uint64_t revision = co_await await_state(call, request);
  const kvs_engine& engine = *call.context().engine;
  const kvs_call caller = caller_of(call, request.header());
  kvs_blob* blob = nullptr;
  kvs_error error = sdk::make_error();
  check(engine.blob_open(engine.ctx, &caller, "snapshot", &blob, &error), error);
  const std::unique_ptr<kvs_blob, void (*)(kvs_blob*)> owner(blob, engine.blob_close);
  kvs_status status = KVS_OK;
  const std::function<void()> read_next = [&] {
    status =
        engine.blob_read(blob, kChunkBytes, sdk::append_to_string, chunk->mutable_data(), &error);
  };
  while (true) {
    chunk->mutable_header()->set_revision(revision);
    co_await run_blocking(call, read_next);
    if (status == KVS_E_END) co_return;
    check(status, error);
    co_await send_chunk(call, chunk);
  }
}

Task<> send_changes(Call& call, const ChangeBatch& batch, v1::WatchResponse* response) {
  uint64_t bytes = 0;
  for (const Change& change : batch.changes) {
    v1::Event* event = response->add_events();
    event->set_type(change.is_delete ? v1::Event::DELETE : v1::Event::PUT);
    event->set_more(change.has_more);
    copy_item(change.now->view(), !change.is_delete, event->mutable_item());
    if (change.prev) copy_item(change.prev->view(), true, event->mutable_prev());
    bytes += event->ByteSizeLong();
    if (bytes < kChunkBytes && &change != &batch.changes.back()) continue;
    bytes = 0;
    response->mutable_header()->set_revision(change.revision - (change.has_more ? 1 : 0));
    co_await send_piece(call, response);
  }
}

Task<> handle_watch(Call& call, const v1::WatchRequest& request, v1::WatchResponse* response) {
  require(request.from_revision() <= INT64_MAX, "from_revision: must be below 2^63");
  const uint64_t revision = co_await local_revision(call);
  const kvs_range range = range_of(request.range());
  co_await authorize_watch(call, range);
  uint64_t delivered = request.from_revision() == 0 ? revision : request.from_revision() - 1;
  uint32_t flags = KVS_WATCH_PROGRESS | SubscriptionSet::kWithoutLargeValues;
  if (request.prev()) flags |= KVS_WATCH_PREV;
  Subscription subscription(call, range, delivered + 1, flags);
  for (uint64_t heartbeat_ns = 0;;) {
    std::optional<ChangeBatch> batch;
    try {
      batch = co_await subscription.poll();
    } catch (EngineError& error) {
      if (error.status != KVS_E_COMPACTED) throw;
      error.message = "the changes of revision " + std::to_string(delivered + 1) +
                      " are compacted: the oldest available is revision " +
                      std::to_string(error.compacted_revision);
      throw;
    }
    const bool is_due = call.now_ns() >= heartbeat_ns;
    if (is_due) {
      response->mutable_header()->set_revision(delivered);
      co_await send_piece(call, response);
      heartbeat_ns = call.now_ns() + kHeartbeatNs;
    }
    if (batch) {
      co_await send_changes(call, *batch, response);
      delivered = batch->revision;
    } else if (!is_due) {  // sending may have consumed a wake-up
      co_await call.wait(heartbeat_ns);
    }
  }
}

}  // namespace

void add_read_methods(Router* router) {
  add_method(router, "Get", handle_get);
  add_method(router, "Download", handle_download);
  add_method(router, "List", handle_list);
  add_method(router, "Export", handle_export);
  add_method(router, "SaveSnapshot", handle_save_snapshot);
  add_method(router, "Watch", handle_watch);
}

}  // namespace kvstore::grpc::native
