#include "change_lines.hpp"

#include <utility>

#include "codec.hpp"

namespace kvstore::client {
namespace {

// A change with two 1 MiB values is about 3 MiB of text.
constexpr size_t kLineBytesMax = 16 << 20;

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
    const std::string line = std::exchange(rest_, {});
    if (!line.empty() && !handle_line(line)) return false;
  }
  return true;
}

bool ChangeLines::handle_line(const std::string& line) {
  const auto document = parse_object(line);
  const std::string type = document ? get_string(*document, "type") : std::string();
  is_after_progress_ = type == "progress";
  if (type == "put" || type == "delete") return handle_change(*document);
  if (type == "progress") return handle_progress(get_number(*document, "revision"));
  if (type == "error") return handle_end(*document);
  return fail("a line in the watch stream is not a change");
}

bool ChangeLines::handle_change(const Json& line) {
  auto change = read_change(line);
  if (!change || change->revision == UINT64_MAX)
    return fail("malformed change in the watch stream");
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
