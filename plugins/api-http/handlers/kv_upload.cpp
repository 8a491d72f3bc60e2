// PUT of a large value. The body is uploaded in parts as it arrives, and one transaction then
// refers to the upload. One part is written while the next one arrives. Memory use is two parts and
// one piece of the body, regardless of the size of the value.
#include <kvstore/sdk/guard.hpp>

#include "handlers/kv_write.hpp"
#include "handlers/stream_call.hpp"
#include "text/json_text.hpp"
#include "text/put_body.hpp"

namespace kvstore::http {
namespace {

constexpr size_t kPartBytes = 1 << 20;
// A JSON body may have this many bytes for each byte of the value (base64, written as \u0041), and
// this many others.  Otherwise whitespace could continue without end.
constexpr uint64_t kJsonBytesPerByteMax = 8;
constexpr uint64_t kJsonOtherBytesMax = 4 << 20;

// Runs on the exchange's thread. Completions post their work to that thread.
class PutUpload : public std::enable_shared_from_this<PutUpload> {
 public:
  PutUpload(Context& context, ExchangePtr exchange, const Request& request, WritePlan plan,
            const kvs_call& call)
      : context_(context),
        exchange_(std::move(exchange)),
        plan_(std::move(plan)),
        call_(call),
        caller_(call) {
    caller_.lend_to(&call_);
    call_.request_id = sdk::slice(plan_.request_id);  // the plan was moved
    if (request.is_json()) parser_.emplace(context.config.max_key_bytes);
    if (!parser_) total_bytes_ = request.content_length.value_or(0);
  }

  void take(const BodyPiece& piece) {
    if (piece.error != nullptr) throw *piece.error;
    decode(piece.bytes);
    if (piece.end) decode_end();
    flush();
    resume();
  }

 private:
  void decode(std::string_view bytes) {
    const size_t before = part_.size();
    if (parser_) {
      if (!parser_->feed(bytes, &part_)) throw bad_request(parser_->error());
    } else {
      part_.append(bytes);
    }
    value_bytes_ += part_.size() - before;
    const uint64_t limit = context_.config.max_value_bytes;
    if (value_bytes_ > limit) throw too_large("the value", limit, "max_value_bytes");
    body_bytes_ += bytes.size();
    if (body_bytes_ > value_bytes_ * kJsonBytesPerByteMax + kJsonOtherBytesMax) {
      throw ApiError(
          413, "too_large",
          "the body has more than " + std::to_string(kJsonOtherBytesMax) + " bytes of whitespace");
    }
  }

  void decode_end() {
    ended_ = true;
    if (!parser_) return;
    if (!parser_->finish()) throw bad_request(parser_->error());
    if (parser_->has_key() && parser_->key() != plan_.key) {
      throw bad_request("key: differs from the key in the path");
    }
  }

  // Writes the next part unless a write is in progress. A full part is held until more data
  // arrives, so that the choice between an upload and an inline value depends only on the value's
  // size.
  void flush() {
    if (writing_ || part_.empty() || (part_.size() <= kPartBytes && !ended_)) return;
    // A value that fits into one part goes into the transaction itself.
    if (upload_.raw() == nullptr) {
      if (ended_ && value_bytes_ <= kPartBytes) return;
      upload_ = context_.engine->upload_open(call_, total_bytes_);
      if (!caller_.is_anonymous()) return check_writable();
    }
    const size_t bytes = std::min(part_.size(), kPartBytes);
    write(std::string_view(part_).substr(0, bytes));
    part_.erase(0, bytes);
  }

  void write(std::string_view part) {
    writing_ = true;
    context_.engine->upload_write(
        exchange_, upload_, part,
        [self = shared_from_this()](const kvs_result&) { self->end_write(); });
  }

  // Asks before the value is replicated. The write itself reports any problem but a refusal.
  void check_writable() {
    writing_ = true;
    const bool reads = plan_.want_previous || !plan_.conditions.empty();
    std::string wanted = reads ? R"({"access":["read","write"],)" : R"({"access":["write"],)";
    append_key(plan_.key, &wanted);
    context_.engine->control_any(
        exchange_, call_, "auth.check", wanted + "}",
        [self = shared_from_this()](const kvs_result& result) {
          if (result.status == KVS_E_DENIED || result.status == KVS_E_UNAUTHENTICATED)
            throw error_from_result(result);
          self->end_write();
        });
  }

  void end_write() {
    exchange_->post([self = shared_from_this()] {
      guarded(self->context_.host(), *self->exchange_, [&] {
        self->writing_ = false;
        self->flush();
        self->resume();
      });
    });
  }

  // Asks for more of the body unless a part is waiting, and commits at the end.
  void resume() {
    if (!ended_) {
      if (reading_ || part_.size() > kPartBytes) return;
      reading_ = true;
      exchange_->read_body([self = shared_from_this()](const BodyPiece& piece) {
        self->reading_ = false;
        guarded(self->context_.host(), *self->exchange_, [&] { self->take(piece); });
      });
    } else if (!writing_ && (part_.empty() || upload_.raw() == nullptr)) {
      // Without an upload the whole value is in part_.
      submit_put(context_, exchange_, call_, plan_, part_, upload_.raw(), shared_from_this());
    }
  }

  Context& context_;
  ExchangePtr exchange_;
  const WritePlan plan_;
  kvs_call call_;
  const StreamCall caller_;
  std::optional<PutBodyParser> parser_;  // set for JSON; otherwise the body is the value
  Upload upload_;
  std::string part_;  // decoded and not yet written
  uint64_t body_bytes_ = 0;
  uint64_t value_bytes_ = 0;
  uint64_t total_bytes_ = 0;  // size of the value; 0: unknown
  bool writing_ = false;
  bool reading_ = false;
  bool ended_ = false;
};

}  // namespace

void start_upload(Context& context, const Request& request, const ExchangePtr& exchange,
                  WritePlan plan, const kvs_call& call) {
  auto upload = std::make_shared<PutUpload>(context, exchange, request, std::move(plan), call);
  BodyPiece first;
  first.bytes = request.body;
  upload->take(first);
}

}  // namespace kvstore::http
