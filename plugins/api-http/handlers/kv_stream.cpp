// GET /api/v1/kv as an NDJSON stream.
#include <algorithm>

#include "handlers/kv_common.hpp"
#include "handlers/kv_list.hpp"
#include "handlers/kv_read.hpp"
#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

// Limits for one scan.
constexpr uint64_t kStreamItems = 1000;
constexpr uint64_t kStreamBytes = 768 << 10;
// Timeout for opening a replacement reader.
constexpr uint64_t kReopenNs = 5'000'000'000;

// Produces the lines. A call that has thrown can be repeated with another reader.
class LineSource {
 public:
  LineSource(const sdk::Host& host, ListPlan* plan, uint64_t search_ns)
      : host_(host), plan_(*plan), search_ns_(search_ns) {}

  bool is_done() const { return ended_ && !value_; }
  bool is_within_line() const { return value_.has_value(); }

  void next(const Reader& reader, std::string* out) {
    if (value_) return next_of_value(reader, out);
    // The scan skips other versions and deleted keys, so finding the next item can take a long
    // time.
    const uint64_t until_ns = host_.now_ns() + search_ns_;
    do {
      next_items(reader, out);
    } while (!ended_ && out->empty() && host_.now_ns() <= until_ns);
    if (ended_ || !out->empty()) return;
    throw EngineError(KVS_E_TIMEOUT, "the next item was not found within the timeout");
  }

  void append_end(uint64_t revision, std::string* out) const {
    append_end_line(revision, count_, more_ ? plan_.cursor_after(last_key_, revision) : "", out);
  }

 private:
  void next_items(const Reader& reader, std::string* out) {
    const uint64_t before = count_;
    const uint64_t items = std::min(kStreamItems, limit_ - count_);
    const auto take = [&](const kvs_item& item) {
      ++count_;
      last_key_ = sdk::view(item.key);
      return append(item, out);
    };
    try {
      more_ = reader.scan(&plan_.rest, plan_.keys_only, items, kStreamBytes, take);
    } catch (...) {
      // The delivered items are already in `out`.
      if (count_ != before) plan_.rest.continue_after(last_key_);
      throw;
    }
    ended_ = !more_ || count_ == limit_;
  }

  // Returns false if the item's value must be streamed before the scan continues.
  bool append(const kvs_item& item, std::string* out) {
    if (plan_.keys_only || !is_value_external(item)) {
      append_item(item, !plan_.keys_only, out);
      out->push_back('\n');
      return true;
    }
    out->push_back('{');
    append_key(sdk::view(item.key), out);
    out->append(",\"value\":\"");
    value_.emplace(std::string(sdk::view(item.key)), item.value_bytes, true);
    tail_ = "\"";
    append_versions(item, &tail_);
    tail_.append("}\n");
    return false;
  }

  void next_of_value(const Reader& reader, std::string* out) {
    value_->next(reader, out);
    if (!value_->at_end()) return;
    out->append(tail_);
    value_.reset();
  }

  const sdk::Host host_;
  ListPlan& plan_;
  const uint64_t search_ns_;
  const uint64_t limit_ = plan_.limit != 0 ? plan_.limit : UINT64_MAX;
  uint64_t count_ = 0;
  bool more_ = false;
  bool ended_ = false;
  std::string last_key_;
  std::optional<ValuePieces> value_;
  std::string tail_;
};

}  // namespace

Task<> stream_list(Exchange& exchange, kvs_call call, ListPlan* plan, uint64_t search_ns) {
  api::LongRead read(exchange, plan->read);
  Response response;
  response.content_type = kLinesType;
  response.more_bytes.reset();
  const auto begin = [&](const Reader& reader) {
    // Check this before the status is sent.
    if (api::has_identity(call)) reader.check_readable(plan->rest.to_abi());
    response.revision = reader.revision();
    response.term = reader.term();
  };
  co_await read.step(call, begin);
  const uint64_t revision = response.revision;
  if (!exchange.begin_response(std::move(response))) co_return;

  LineSource lines(exchange.scheduler().context().host, plan, search_ns);
  while (!lines.is_done()) {
    co_await exchange.writable();
    std::string out;
    const auto next = [&](const Reader& reader) { lines.next(reader, &out); };
    call.deadline_ns = exchange.now_ns() + kReopenNs;
    try {
      co_await read.step(call, next);
    } catch (const EngineError& error) {
      if (lines.is_within_line()) throw;
      // The status may already have been sent, so report the error after the last complete line.
      co_return exchange.write(out + error_response(api::error_of(error)).body);
    }
    if (lines.is_done()) lines.append_end(revision, &out);
    exchange.write(out);
  }
}

}  // namespace kvstore::http
