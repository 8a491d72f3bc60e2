// The HTTP/2 session of one connection.  nghttp2 handles frames, HPACK and window accounting.
#include <algorithm>
#include <map>
#include <new>
#include <stdexcept>
#include <utility>

#include "h2/stream.hpp"
#include "service.hpp"

namespace kvstore::grpc {
namespace h2 {
namespace {

// Adapts a method to a callback of nghttp2.  Exceptions must not unwind through C code.
template <auto kMethod, typename = decltype(kMethod)>
struct Callback;
template <auto kMethod, typename Self, typename... Args>
struct Callback<kMethod, int (Self::*)(Args...)> {
  static int run(nghttp2_session*, Args... args, void* self) noexcept {
    try {
      return (static_cast<Self*>(self)->*kMethod)(args...);
    } catch (const std::exception&) {
      return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
  }
};

class Http2Session final : public net::Session {
 public:
  explicit Http2Session(net::SessionContext context);
  ~Http2Session() override { nghttp2_session_del(shared_.library); }

  size_t receive(std::string_view input, uint64_t now_ns) override;
  void send(std::string* output, net::TransferTimeout* timeout) override;
  void stop() override;
  void stop_now() override;
  State state() const override;
  uint64_t due_ns() const override;

 private:
  static constexpr uint32_t kStreamWindowBytes = 256 << 10;
  // Reopened as data arrives, so that a stream whose handler waits does not block the others.
  static constexpr int32_t kConnectionWindowBytes = 16 << 20;
  static constexpr size_t kOutputBytesPerTurn = 96 << 10;
  static constexpr size_t kFrameBytes = 16 << 10;  // of a full DATA frame
  static constexpr size_t kFrameHeaderBytes = 9;
  // Input is paused while more frames wait for a client that does not read.
  static constexpr size_t kQueuedFramesMax = 128;
  static constexpr size_t kInputSliceBytes = 4 << 10;
  static constexpr size_t kFieldOverheadBytes = 32;  // RFC 9113, section 6.5.2

  // The interval of timeout checks and of the two limits below.
  static constexpr uint64_t kTickNs = 1'000'000'000;
  // Each SETTINGS frame can make nghttp2 visit all streams.
  static constexpr int64_t kSettingsPerTick = 100;
  // PING and other frames without effect, in addition to one for each useful frame.
  static constexpr int64_t kOverheadFramesPerTick = 1000;
  // How long the final GOAWAY waits for a client that does not acknowledge the PING before it.
  static constexpr uint64_t kRoundTripNsMax = 100'000'000;

  const Options& options() const { return shared_.context->options; }
  Http2Stream* find(int32_t id) const {
    return static_cast<Http2Stream*>(nghttp2_session_get_stream_user_data(shared_.library, id));
  }
  bool is_backlogged() const {
    return nghttp2_session_get_outbound_queue_size(shared_.library) > kQueuedFramesMax;
  }
  void create_library_session();
  void tick();
  void start_handlers();
  void append_failure(std::string* output) const;

  int on_frame_begin(const nghttp2_frame_hd* header);
  int on_headers_begin(const nghttp2_frame* frame);
  int on_header(const nghttp2_frame* frame, const uint8_t* name, size_t name_bytes,
                const uint8_t* value, size_t value_bytes, uint8_t flags);
  int on_data(uint8_t flags, int32_t id, const uint8_t* data, size_t bytes);
  int on_frame_received(const nghttp2_frame* frame);
  int send_data(nghttp2_frame* frame, const uint8_t* header, size_t bytes,
                nghttp2_data_source* source);
  int on_frame_sent(const nghttp2_frame* frame);
  int on_stream_closed(int32_t id, uint32_t error_code);

  SharedState shared_;
  std::map<int32_t, Http2Stream> streams_;
  std::string* output_ = nullptr;  // during send()
  int32_t last_stream_id_ = 0;     // the last that was accepted
  bool is_stopping_ = false;
  bool has_final_goaway_ = false;
  uint64_t goaway_due_ns_ = net::kNever;
  bool is_paused_ = false;
  bool has_failed_ = false;  // nghttp2 must not be used any more
  bool is_done_ = false;

  // The header block that is being received.  Blocks cannot be interleaved.
  int32_t header_stream_id_ = 0;
  size_t header_bytes_ = 0;
  uint64_t header_due_ns_ = net::kNever;

  uint64_t tick_ns_ = 0;
  int64_t settings_frames_ = 0, overhead_frames_ = 0;  // since the last tick
};

Http2Session::Http2Session(net::SessionContext context) : shared_(std::move(context)) {
  create_library_session();
  const nghttp2_settings_entry settings[] = {
      {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS,
       static_cast<uint32_t>(options().max_streams_per_connection)},
      {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, static_cast<uint32_t>(options().max_header_bytes)},
      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kStreamWindowBytes},
      // gRPC does not use the priority tree, and a client could make it expensive to maintain.
      {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1}};
  nghttp2_submit_settings(shared_.library, NGHTTP2_FLAG_NONE, settings, std::size(settings));
  nghttp2_session_set_local_window_size(shared_.library, NGHTTP2_FLAG_NONE, 0,
                                        kConnectionWindowBytes);
}

void Http2Session::create_library_session() {
  nghttp2_session_callbacks* table = nullptr;
  if (nghttp2_session_callbacks_new(&table) != 0) throw std::bad_alloc();
  const std::shared_ptr<void> table_owner(table, nghttp2_session_callbacks_del);
  using Self = Http2Session;
  nghttp2_session_callbacks_set_on_begin_frame_callback(table,
                                                        Callback<&Self::on_frame_begin>::run);
  nghttp2_session_callbacks_set_on_begin_headers_callback(table,
                                                          Callback<&Self::on_headers_begin>::run);
  nghttp2_session_callbacks_set_on_header_callback(table, Callback<&Self::on_header>::run);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(table, Callback<&Self::on_data>::run);
  nghttp2_session_callbacks_set_on_frame_recv_callback(table,
                                                       Callback<&Self::on_frame_received>::run);
  nghttp2_session_callbacks_set_send_data_callback(table, Callback<&Self::send_data>::run);
  nghttp2_session_callbacks_set_on_frame_send_callback(table, Callback<&Self::on_frame_sent>::run);
  nghttp2_session_callbacks_set_on_stream_close_callback(table,
                                                         Callback<&Self::on_stream_closed>::run);

  nghttp2_option* option = nullptr;
  if (nghttp2_option_new(&option) != 0) throw std::bad_alloc();
  const std::shared_ptr<void> option_owner(option, nghttp2_option_del);
  nghttp2_option_set_no_auto_window_update(option, 1);
  nghttp2_option_set_no_closed_streams(option, 1);
  // etcd 3.4's client may send a whole URL as `:authority`, which nghttp2 would reject.
  // RequestHeaders checks the fields that are used.
  nghttp2_option_set_no_http_messaging(option, 1);
#ifdef KVS_NGHTTP2_LIMITS_RESETS
  // The default of 33 resets per second would disconnect a busy client whose calls time out.
  // Account::handlers bounds the work that resets leave behind.
  nghttp2_option_set_stream_reset_rate_limit(option, UINT32_MAX, UINT32_MAX);
#endif
  if (nghttp2_session_server_new2(&shared_.library, table, this, option) != 0) {
    throw std::bad_alloc();
  }
}

// ---- Session

size_t Http2Session::receive(std::string_view input, uint64_t now_ns) {
  shared_.now_ns = now_ns;
  size_t used = 0;
  if (now_ns >= tick_ns_) tick();
  while (used < input.size() && !has_failed_ && !is_backlogged()) {
    const size_t bytes = std::min(input.size() - used, kInputSliceBytes);
    const auto* data = reinterpret_cast<const uint8_t*>(input.data() + used);
    has_failed_ = nghttp2_session_mem_recv(shared_.library, data, bytes) < 0;
    used += bytes;
  }
  is_paused_ = used < input.size();
  if (now_ns >= header_due_ns_) {
    // A delay that the server has caused does not count.
    header_due_ns_ = now_ns + kTickNs;
    if (!is_paused_) has_failed_ = true;
  }
  if (now_ns >= goaway_due_ns_) stop_now();
  if (has_failed_) streams_.clear();
  start_handlers();
  return used;
}

void Http2Session::tick() {
  tick_ns_ = shared_.now_ns + kTickNs;
  settings_frames_ = overhead_frames_ = 0;
  if (!std::exchange(shared_.has_transfers, false)) return;
  for (auto& [id, stream] : streams_) {
    if (stream.check_timeouts()) shared_.has_transfers = true;
  }
}

void Http2Session::start_handlers() {
  for (const int32_t id : shared_.startable) {
    const auto found = streams_.find(id);
    if (found != streams_.end()) found->second.start();
  }
  shared_.startable.clear();
}

void Http2Session::send(std::string* output, net::TransferTimeout* timeout) {
  *timeout = net::TransferTimeout(options().send_timeout_ms, options().min_bytes_per_second);
  if (has_failed_) {
    if (!std::exchange(is_done_, true)) append_failure(output);
    return;
  }
  output_ = output;
  while (output->size() < kOutputBytesPerTurn) {
    const uint8_t* data = nullptr;
    const ssize_t bytes = nghttp2_session_mem_send(shared_.library, &data);
    if (bytes < 0) throw std::runtime_error(nghttp2_strerror(static_cast<int>(bytes)));
    if (bytes == 0) break;
    output->append(reinterpret_cast<const char*>(data), static_cast<size_t>(bytes));
  }
  if (is_paused_ || output->size() >= kOutputBytesPerTurn) shared_.wake();
  is_done_ = nghttp2_session_want_read(shared_.library) == 0 &&
             nghttp2_session_want_write(shared_.library) == 0;
}

// Appends a GOAWAY frame (RFC 9113, section 6.8).  nghttp2 reports protocol errors to the client
// itself, but cannot send anything after it has detected a flood or a callback has failed.
void Http2Session::append_failure(std::string* output) const {
  output->append({0, 0, 8, NGHTTP2_GOAWAY, 0});
  for (const int32_t word : {0, last_stream_id_, int32_t{NGHTTP2_ENHANCE_YOUR_CALM}}) {
    for (int shift = 24; shift >= 0; shift -= 8)
      output->push_back(static_cast<char>(word >> shift));
  }
}

// RFC 9113, section 6.8: a first GOAWAY tells the client to start no more calls.  The final one
// follows a round trip later, when the calls that were under way have arrived.
void Http2Session::stop() {
  if (std::exchange(is_stopping_, true) || has_failed_) return;
  nghttp2_submit_shutdown_notice(shared_.library);
  goaway_due_ns_ = shared_.context->host.now_ns() + kRoundTripNsMax;
}

void Http2Session::stop_now() {
  is_stopping_ = true;
  goaway_due_ns_ = net::kNever;
  if (std::exchange(has_final_goaway_, true) || has_failed_) return;
  nghttp2_submit_goaway(shared_.library, NGHTTP2_FLAG_NONE, last_stream_id_, NGHTTP2_NO_ERROR,
                        nullptr, 0);
}

net::Session::State Http2Session::state() const {
  if (is_done_) return State::kDone;
  return streams_.empty() ? State::kIdle : State::kBusy;
}

uint64_t Http2Session::due_ns() const {
  if (has_failed_) return net::kNever;
  return std::min({header_due_ns_, goaway_due_ns_, shared_.has_transfers ? tick_ns_ : net::kNever});
}

// ---- Callbacks of nghttp2

int Http2Session::on_frame_begin(const nghttp2_frame_hd* header) {
  switch (header->type) {
    case NGHTTP2_SETTINGS:
      ++settings_frames_;
      break;
    case NGHTTP2_DATA:
      if (header->length == 0 && (header->flags & NGHTTP2_FLAG_END_STREAM) == 0) ++overhead_frames_;
      break;
    case NGHTTP2_HEADERS:
    case NGHTTP2_RST_STREAM:  // some clients send a PING with each
      --overhead_frames_;
      break;
    case NGHTTP2_WINDOW_UPDATE:
      break;
    default:
      ++overhead_frames_;
  }
  const bool is_flood =
      settings_frames_ > kSettingsPerTick || overhead_frames_ > kOverheadFramesPerTick;
  return is_flood ? NGHTTP2_ERR_CALLBACK_FAILURE : 0;
}

int Http2Session::on_headers_begin(const nghttp2_frame* frame) {
  const int32_t id = frame->hd.stream_id;
  if (frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
    if (is_stopping_) {
      // This stream is not processed, so the client will repeat it on another connection.
      nghttp2_submit_rst_stream(shared_.library, NGHTTP2_FLAG_NONE, id, NGHTTP2_REFUSED_STREAM);
      return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    Http2Stream& stream = streams_.try_emplace(streams_.end(), id, &shared_, id)->second;
    nghttp2_session_set_stream_user_data(shared_.library, id, &stream);
    last_stream_id_ = id;
  }
  header_stream_id_ = id;
  header_bytes_ = 0;
  header_due_ns_ = shared_.now_ns + options().header_timeout_ms * 1'000'000;
  return 0;
}

int Http2Session::on_header(const nghttp2_frame* frame, const uint8_t* name, size_t name_bytes,
                            const uint8_t* value, size_t value_bytes, uint8_t) {
  Http2Stream* const stream = find(frame->hd.stream_id);
  if (stream == nullptr) return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
  header_bytes_ += name_bytes + value_bytes + kFieldOverheadBytes;
  if (header_bytes_ > options().max_header_bytes) {
    stream->reset(NGHTTP2_ENHANCE_YOUR_CALM);
    return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
  }
  stream->on_header({reinterpret_cast<const char*>(name), name_bytes},
                    {reinterpret_cast<const char*>(value), value_bytes});
  return 0;
}

int Http2Session::on_data(uint8_t, int32_t id, const uint8_t* data, size_t bytes) {
  if (Http2Stream* stream = find(id)) stream->on_data({reinterpret_cast<const char*>(data), bytes});
  return nghttp2_session_consume_connection(shared_.library, bytes);
}

int Http2Session::on_frame_received(const nghttp2_frame* frame) {
  header_due_ns_ = net::kNever;
  const bool is_pong = frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0;
  if (is_pong && is_stopping_) stop_now();
  if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) return 0;
  Http2Stream* const stream = find(frame->hd.stream_id);
  if (stream == nullptr) return 0;
  if (frame->hd.type == NGHTTP2_HEADERS) stream->on_headers_end();
  if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) stream->on_input_end();
  return 0;
}

// Writes a DATA frame, without the copy into nghttp2's buffer.  Frames have no padding.
int Http2Session::send_data(nghttp2_frame*, const uint8_t* header, size_t bytes,
                            nghttp2_data_source* source) {
  if (bytes >= kFrameBytes) output_->reserve(kOutputBytesPerTurn + 2 * kFrameBytes);
  output_->append(reinterpret_cast<const char*>(header), kFrameHeaderBytes);
  static_cast<Http2Stream*>(source->ptr)->send_data(bytes, output_);
  return output_->size() < kOutputBytesPerTurn ? 0 : NGHTTP2_ERR_PAUSE;
}

int Http2Session::on_frame_sent(const nghttp2_frame* frame) {
  const int32_t id = frame->hd.stream_id;
  // Submitted earlier, this PING would overtake the first GOAWAY.
  if (frame->hd.type == NGHTTP2_GOAWAY && goaway_due_ns_ != net::kNever) {
    return nghttp2_submit_ping(shared_.library, NGHTTP2_FLAG_NONE, nullptr);
  }
  // To estimate the bandwidth, clients may send a PING for each DATA frame.
  if (frame->hd.type == NGHTTP2_DATA) --overhead_frames_;
  if (frame->hd.type == NGHTTP2_HEADERS && (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0 &&
      nghttp2_session_get_stream_remote_close(shared_.library, id) == 0) {
    // The response is complete, so ask the client to stop sending (RFC 9113, section 8.1).
    return nghttp2_submit_rst_stream(shared_.library, NGHTTP2_FLAG_NONE, id, NGHTTP2_NO_ERROR);
  }
  return 0;
}

int Http2Session::on_stream_closed(int32_t id, uint32_t) {
  if (id == header_stream_id_) header_due_ns_ = net::kNever;
  nghttp2_session_set_stream_user_data(shared_.library, id, nullptr);
  streams_.erase(id);
  return 0;
}

}  // namespace
}  // namespace h2

std::unique_ptr<net::Session> make_http2_session(net::SessionContext context) {
  return std::make_unique<h2::Http2Session>(std::move(context));
}

}  // namespace kvstore::grpc
