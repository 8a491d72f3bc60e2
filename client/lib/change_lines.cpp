#include "change_lines.hpp"

#include <utility>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json.hpp>

#include "codec.hpp"

namespace kvstore::client {
namespace {

// A change with two 1 MiB values is about 3 MiB of text.
constexpr size_t kLineBytesMax = 16 << 20;

// Decodes the value of a change, and leaves "" in its place.  The JSON parser would take many
// times longer to read it.  If the line has any other form, returns "" and leaves it unchanged.
std::string extract_value(std::string* line) {
  constexpr std::string_view kField = R"(,"value":")";  // cannot occur inside a JSON string
  const std::string_view text = *line;
  const size_t field = text.find(kField);
  if (field == text.npos) return {};
  const size_t begin = field + kField.size(), end = text.find('"', begin);
  size_t depth = 0;
  sdk::scan_json(text.substr(0, begin), {}, [&](size_t, size_t current) { depth = current; });
  if (depth != 1 || end == text.npos) return {};  // "prev" has a value too
  auto value = sdk::base64_decode(text.substr(begin, end - begin));
  if (!value) return {};
  line->erase(begin, end - begin);
  return std::move(*value);
}

}  // namespace

void ChangeLines::reconnect() {
  rest_.clear();
  end_reason_.clear();
  skip_ = partial_;
}

bool ChangeLines::fail(const char* what) {
  error_ = Error{ErrorKind::kMalformedResponse, "malformed_response", what};
  return false;
}

bool ChangeLines::feed(std::string_view bytes) {
  while (!bytes.empty()) {
    const size_t end = bytes.find('\n');
    rest_.append(bytes.substr(0, end));
    if (rest_.size() > kLineBytesMax) return fail("a line in the watch stream is too long");
    if (end == std::string_view::npos) return true;
    bytes.remove_prefix(end + 1);
    if (!rest_.empty() && !handle_line(std::exchange(rest_, {}))) return false;
  }
  return true;
}

bool ChangeLines::handle_line(std::string line) {
  std::string value = extract_value(&line);
  const auto document = parse_object(line);
  const std::string type = document ? get_string(*document, "type") : std::string();
  is_after_progress_ = type == "progress";
  if (type == "put" || type == "delete") return handle_change(*document, std::move(value));
  if (type == "progress") return handle_progress(get_number(*document, "revision"));
  if (type == "error") return handle_end(*document);
  return fail("a line in the watch stream is not a change");
}

bool ChangeLines::handle_change(const Json& line, std::string value) {
  auto change = read_change(line);
  if (!change || change->revision == UINT64_MAX)
    return fail("malformed change in the watch stream");
  if (change->kind == ChangeKind::kPut && !value.empty()) {
    change->item.value_bytes = value.size();
    change->item.value = std::move(value);
  }
  // Skip changes that an earlier connection delivered.
  if (change->revision < next_) return true;
  if (change->revision == next_ && skip_ > 0) {
    --skip_;
    return true;
  }
  if (change->revision != next_) partial_ = skip_ = 0;
  next_ = change->revision + (change->more ? 0 : 1);
  partial_ = change->more ? partial_ + 1 : 0;
  return (*sink_)(*change);
}

bool ChangeLines::handle_progress(uint64_t revision) {
  if (revision == UINT64_MAX) return fail("malformed line in the watch stream");
  if (revision + 1 > next_) {
    next_ = revision + 1;
    partial_ = skip_ = 0;
  }
  if (on_progress_) on_progress_(next_ - 1);
  return true;
}

// Only compaction ends the watch.  After any other error, it reconnects.
bool ChangeLines::handle_end(const Json& line) {
  const Json* error = find_object(line, "error");
  const std::string code = error != nullptr ? get_string(*error, "code") : "";
  end_reason_ = error != nullptr ? get_string(*error, "message") : "";
  if (code != "compacted") return true;
  error_ = Error{ErrorKind::kRefused, code, end_reason_, 410};
  return false;
}

}  // namespace kvstore::client
