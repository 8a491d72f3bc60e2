// GET /api/v1/kv with `separator`, `contains`, `counts` or `preview`: one page of groups and keys,
// or of matching keys.
#include <algorithm>
#include <cstring>
#include <optional>
#include <utility>

#include <kvstore/sdk/text/base64.hpp>

#include "handlers/kv_common.hpp"
#include "handlers/kv_list.hpp"
#include "handlers/kv_read.hpp"
#include "text/fold_case.hpp"
#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

// Limits for the keys that one page examines. The first key is examined whatever its size.
constexpr uint64_t kExaminedKeysMax = 100'000;
constexpr uint64_t kExaminedBytesMax = 64 << 20;
// Number of keys examined between deadline checks.
constexpr uint64_t kExamineStep = 1000;

// Unlike std::string_view::find, memmem takes linear time for every input.
size_t find_bytes(std::string_view text, std::string_view part) {
  if (text.size() < part.size()) return std::string_view::npos;
  const void* found = memmem(text.data(), text.size(), part.data(), part.size());
  if (found == nullptr) return std::string_view::npos;
  return static_cast<size_t>(static_cast<const char*>(found) - text.data());
}

// Builds one page. May block on the disk.
class BrowsePage {
 public:
  BrowsePage(ListPlan plan, const Reader& reader) : plan_(std::move(plan)), reader_(reader) {}

  // At the deadline, returns the page so far. Throws if no key was examined.
  Response build(const Context& context, uint64_t deadline_ns) {
    out_.append("{\"items\":[");
    bool more = step();
    while (more && !full_) {
      if (examined_keys_ == 0) {
        check_deadline(context, deadline_ns);
      } else if (context.host.now_ns() > deadline_ns) {
        break;
      }
      more = step();
    }
    out_.push_back(']');
    if (!plan_.contains.empty()) append_number(",\"scanned\":", examined_keys_, &out_);
    if (plan_.counts) append_number(",\"total\":", reader_.count(plan_.range.to_abi()), &out_);
    const uint64_t revision = reader_.revision();
    append_page_end(revision, count_, more ? plan_.cursor_after(last_, revision) : "", &out_);
    Response response;
    response.body = std::move(out_);
    return response;
  }

 private:
  // Runs one scan. Returns true if keys may remain.
  bool step() {
    const bool omits_values = plan_.keys_only && !plan_.in_values && preview_bytes() == 0;
    const bool more = reader_.scan(&plan_.rest, omits_values, kExamineStep, kPageBytes,
                                   [this](const kvs_item& item) { return take(item); });
    if (std::exchange(at_group_, false)) {
      add_group();
      return plan_.rest.continue_after_prefix(last_);
    }
    if (const auto item = std::exchange(large_item_, std::nullopt)) {
      if (large_value_matches(item->value_bytes)) add_key(*item);
    }
    return more;
  }

  // Returns false if the scan must stop: the page is full, or step() has work to do.
  bool take(const kvs_item& item) {
    const std::string_view key = sdk::view(item.key);
    const bool reads_value = plan_.in_values || item.value_bytes <= sdk::kInlineValueBytesMax;
    const uint64_t read_bytes = key.size() + (reads_value ? item.value_bytes : 0);
    const uint64_t item_bytes = key.size() + listed_value(item).size();
    full_ =
        examined_keys_ != 0 &&
        (count_ == plan_.limit || page_bytes_ + item_bytes > kPageBytes ||
         examined_keys_ == kExaminedKeysMax || examined_bytes_ + read_bytes > kExaminedBytesMax);
    if (full_) return false;
    ++examined_keys_;
    examined_bytes_ += read_bytes;

    const std::string_view group = plan_.group_of(key);
    at_group_ = !group.empty();
    last_ = at_group_ ? group : key;
    if (at_group_) return false;
    if (plan_.in_values && is_value_external(item)) {
      large_item_ = item;  // a reader cannot be used from within its own scan
      return false;
    }
    const std::string_view text = plan_.in_values ? sdk::view(item.value) : key;
    if (plan_.contains.empty() || matches(text)) add_key(item);
    return true;
  }

  bool matches(std::string_view text) const {
    const size_t at = plan_.ignores_case ? find_bytes(fold_case(text), plan_.contains)
                                         : find_bytes(text, plan_.contains);
    return at != std::string_view::npos;
  }

  bool large_value_matches(uint64_t value_bytes) const {
    ValuePieces pieces(last_, value_bytes, false);
    std::string window;
    while (!pieces.at_end()) {
      // Keep enough of the previous piece for a match that spans two pieces. In another case, a
      // character may have up to 4 bytes.
      window.erase(0, window.size() - std::min(window.size(), 4 * plan_.contains.size()));
      pieces.next(reader_, &window);
      if (matches(window)) return true;
    }
    return false;
  }

  uint64_t preview_bytes() const { return plan_.preview_bytes.value_or(0); }

  // Returns the part of the value that the page contains.
  std::string_view listed_value(const kvs_item& item) const {
    return sdk::view(item.value).substr(0, plan_.keys_only ? preview_bytes() : item.value.len);
  }

  void begin_item(uint64_t bytes) {
    out_.append(count_++ == 0 ? "{" : ",{");
    page_bytes_ += bytes;
  }

  void add_group() {
    begin_item(last_.size());
    append_bytes_member("prefix", last_, &out_);
    if (plan_.counts) {
      KeyRange keys = KeyRange::of_prefix(last_);
      keys.lower = std::max(keys.lower, plan_.range.lower);
      if (plan_.range.upper && plan_.range.upper->starts_with(last_))
        keys.upper = plan_.range.upper;
      append_number(",\"keys\":", reader_.count(keys.to_abi()), &out_);
    }
    out_.push_back('}');
  }

  void add_key(kvs_item item) {
    item.key = sdk::slice(last_);  // the key of large_item_ is no longer valid
    begin_item(last_.size() + listed_value(item).size());
    append_item_members(item, !plan_.keys_only, &out_);
    if (plan_.keys_only) append_number(",\"value_bytes\":", item.value_bytes, &out_);
    if (preview_bytes() != 0 && !is_value_external(item)) {
      out_.append(",\"preview\":\"");
      sdk::base64_append(listed_value(item), &out_);
      out_.push_back('"');
    }
    out_.push_back('}');
  }

  ListPlan plan_;
  const Reader& reader_;
  std::string out_;
  uint64_t count_ = 0, page_bytes_ = 0;
  uint64_t examined_keys_ = 0, examined_bytes_ = 0;
  bool full_ = false;
  std::string last_;                    // the last key examined, or its group
  bool at_group_ = false;               // the scan stopped at the group last_
  std::optional<kvs_item> large_item_;  // the scan stopped at last_, whose value it did not read
};

}  // namespace

std::string_view ListPlan::group_of(std::string_view key) const {
  if (separator.empty() || key.size() < prefix_bytes) return {};
  const size_t at = find_bytes(key.substr(prefix_bytes), separator);
  if (at == std::string_view::npos) return {};
  return key.substr(0, prefix_bytes + at + separator.size());
}

Response browse_response(const Context& context, ListPlan plan, const Reader& reader,
                         uint64_t deadline_ns) {
  return BrowsePage(std::move(plan), reader).build(context, deadline_ns);
}

}  // namespace kvstore::http
