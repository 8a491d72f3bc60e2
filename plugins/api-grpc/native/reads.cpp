// Keys, ranges, watches and snapshots.
#include <algorithm>
#include <optional>

#include <kvstore/sdk/text/utf8.hpp>

#include "api/cursor.hpp"
#include "native/service.hpp"
#include "rpc/subscription.hpp"

namespace kvstore::grpc::native {
namespace {

constexpr uint64_t kPageItemsMax = 1000;
constexpr uint64_t kDefaultHistoryLimit = 100;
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

template <typename Request>
api::PageStart start_of(Call& call, const Request& request) {
  return api::open_cursor(request.cursor(), request.has_read()
                                                ? read_options_of(request.read())
                                                : call.context().options.default_read);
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
        request_(request),
        value_bytes_max_(value_bytes_max),
        range_(range_of(request.range())),
        start_(start_of(call, request)),
        read_(call, start_.read, range_.kind == KVS_RANGE_KEY ? ReadCost::kSmall : ReadCost::kScan),
        cursor_(start_.position),
        items_left_(request.limit() != 0 ? request.limit() : UINT64_MAX) {}

  // Fills an empty chunk.
  Task<> next(v1::Chunk* chunk) {
    chunk_ = chunk;
    Task<> step = read_.step(caller_of(call_, request_.header()),
                             [this](const Reader& reader) { fill(reader); });
    if (start_.position.empty()) return step;
    return api::await_page(std::move(step), /*has_cursor=*/true);
  }

  // These are valid after next().
  bool is_done() const { return offset_ == large_bytes_ && (cursor_.empty() || items_left_ == 0); }
  const std::string& cursor() const { return cursor_; }

 private:
  // Many readers at once get smaller chunks instead of errors.
  uint64_t chunk_bytes_max() const { return std::min<uint64_t>(kChunkBytes, call_.piece_bytes()); }

  void fill(const Reader& reader) {
    call_.check_active();
    chunk_->Clear();  // an expired reader may have filled a part
    chunk_->mutable_header()->set_revision(reader.revision());
    chunk_bytes_ = 0;
    offset_ < large_bytes_ ? read_piece(reader) : read_items(reader);
    call_.reserve_memory(chunk_bytes_);
  }

  void read_piece(const Reader& reader) {
    reader.read_value(large_key_, offset_, chunk_bytes_max(), chunk_->mutable_data());
    chunk_bytes_ = chunk_->data().size();
    if (chunk_bytes_ == 0)
      throw EngineError(KVS_E_CORRUPT, "a value is shorter than its recorded size");
    offset_ += chunk_bytes_;
  }

  void read_items(const Reader& reader) {
    const auto take = [this](const kvs_item& item) { return add(item); };
    if (range_.kind == KVS_RANGE_KEY) {
      reader.get(sdk::view(range_.key), take);
      cursor_.clear();
      return;
    }
    // A client's cursor may be outside the range.
    sdk::KeyRange rest = sdk::KeyRange::of(range_);
    if (!request_.reverse()) {
      rest.lower = std::max(rest.lower, cursor_);
    } else if (!cursor_.empty() && (!rest.upper || cursor_ < *rest.upper)) {
      rest.upper = cursor_;
    }
    uint32_t flags = 0;
    if (request_.keys_only()) flags |= KVS_OP_KEYS_ONLY;
    if (request_.reverse()) flags |= KVS_OP_REVERSE;
    cursor_ = reader.scan(rest.to_abi(), flags, std::min(items_left_, kPageItemsMax),
                          chunk_bytes_max(), take);
    items_left_ -= static_cast<uint64_t>(chunk_->items_size());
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
    return false;
  }

  Call& call_;
  const v1::ListRequest& request_;
  const uint64_t value_bytes_max_;
  const kvs_range range_;
  const api::PageStart start_;
  api::LongRead read_;

  std::string cursor_;  // where the next scan resumes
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
    v1::Error error = to_message(api::key_not_found());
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
  response->set_cursor(api::make_cursor(call.context().engine.table(),
                                        response->header().revision(), reader.cursor()));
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

Task<> handle_save_snapshot(Call& call, const v1::SaveSnapshotRequest& request, v1::Chunk* chunk) {
  require(request.read().revision() == 0, "revision: a snapshot always has the latest state");
  const kvs_call caller = caller_of(call, request.header());
  const kvs_read_options options = read_options_of(request.read());
  const uint64_t revision = co_await api::read_revision(call, caller, options);
  const sdk::Download file = call.context().engine.snapshot(caller_of(call, request.header()));
  bool has_more = true;
  const auto read_next = [&] { has_more = file.read(kChunkBytes, chunk->mutable_data()); };
  while (true) {
    chunk->mutable_header()->set_revision(revision);
    co_await run_blocking(call, read_next);
    if (!has_more) co_return;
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
  SubscriptionSet watches(call);
  watches.open(0, range, delivered + 1, flags);
  for (uint64_t heartbeat_ns = 0;;) {
    const std::optional<ChangeBatch> batch = co_await watches.poll();
    if (batch && batch->compacted_revision != 0) {
      EngineError error(KVS_E_COMPACTED, "the changes of revision " +
                                             std::to_string(delivered + 1) +
                                             " are compacted: the oldest available is revision " +
                                             std::to_string(batch->compacted_revision));
      error.compacted_revision = batch->compacted_revision;
      throw error;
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

void copy_event(const kvs_event& event, bool with_values, v1::Event* out) {
  const bool is_put = event.kind == KVS_EVENT_PUT;
  out->set_type(is_put ? v1::Event::PUT : v1::Event::DELETE);
  copy_item(event.now, with_values && is_put, out->mutable_item());
  if (event.prev != nullptr) copy_item(*event.prev, with_values, out->mutable_prev());
  const kvs_origin& origin = *event.origin;
  if (origin.time_ms != 0) out->set_time_ms(origin.time_ms);
  const std::string user(sdk::view(origin.user));
  if (!user.empty() && sdk::is_utf8(user)) out->set_user(user);
  if (origin.user_id != 0) out->set_user_id(origin.user_id);
  if ((origin.flags & KVS_ORIGIN_EXPIRED) != 0) out->set_expired(true);
}

Task<> handle_history(Call& call, const v1::HistoryRequest& request,
                      v1::HistoryResponse* response) {
  const api::PageStart start = start_of(call, request);
  kvs_history_options options{};
  options.range = range_of(request.range());
  options.cursor = sdk::slice(start.position);
  options.from_revision = request.from_revision();
  options.limit =
      request.limit() != 0 ? std::min(request.limit(), kPageItemsMax) : kDefaultHistoryLimit;
  options.bytes_max = kChunkBytes;
  if (request.prev()) options.flags |= KVS_OP_PREV;
  if (request.keys_only()) options.flags |= KVS_OP_KEYS_ONLY;
  const auto fill = [&](const Reader& reader) {
    call.check_active();
    const sdk::HistoryPage page = reader.history(options, [&](const kvs_event& event) {
      copy_event(event, !request.keys_only(), response->add_events());
    });
    response->mutable_header()->set_revision(reader.revision());
    response->set_cursor(
        api::make_cursor(call.context().engine.table(), reader.revision(), page.cursor));
    response->set_oldest_revision(page.oldest_revision);
    call.reserve_memory(response->ByteSizeLong());
  };
  const kvs_call caller = caller_of(call, request.header());
  Task<> page =
      api::await_page(api::read(call, caller, start.read, std::ref(fill), ReadCost::kScan),
                      !start.position.empty());
  co_await page;
}

}  // namespace

void add_read_methods(Router* router) {
  add_method(router, "Get", handle_get);
  add_method(router, "Download", handle_download);
  add_method(router, "List", handle_list);
  add_method(router, "Export", handle_export);
  add_method(router, "SaveSnapshot", handle_save_snapshot);
  add_method(router, "Watch", handle_watch);
  add_method(router, "History", handle_history);
}

}  // namespace kvstore::grpc::native
