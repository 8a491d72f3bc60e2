#include "net/request_head.hpp"

#include <algorithm>
#include <array>
#include <sstream>
#include <string>
#include <utility>

#include <kvstore/sdk/text/ascii.hpp>

namespace kvstore::net {
namespace {

constexpr size_t kTargetBytesMax = 16384;
constexpr size_t kFieldsMax = 100;
constexpr size_t kKeptFieldsBytesMax = 1024;
// Poco 1.11 cannot raise this limit of read(). Its limit for the number of fields equals ours.
constexpr size_t kPocoValueBytesMax = 8192;

// Fields that a server interprets and that would be ambiguous if repeated.
constexpr std::string_view kSingleFields[] = {
    "Content-Length",  "Transfer-Encoding",    "Host",
    "Content-Type",    "Authorization",        "Origin",
    "Idempotency-Key", "Idempotency-Revision", "X-Kvstore-Cluster",
    "Last-Event-ID",   "Sec-Fetch-Site",       "Sec-Fetch-Mode"};
// Lists that a server interprets.  Several lines mean the same as one (RFC 9110, 5.3).
constexpr const char* kListFields[] = {
    "Accept",     "Accept-Encoding",  "Access-Control-Request-Headers",
    "Connection", "Content-Encoding", "Expect",
    "If-Match",   "If-None-Match"};

HttpError refused(int status, const std::string& message) {
  return HttpError(status, status == 400 ? "bad_request" : "refused", message);
}

// The ASCII letters and digits, and some punctuation.
class NameAlphabet {
 public:
  constexpr explicit NameAlphabet(std::string_view punctuation) {
    for (size_t c = 0; c < has_.size(); ++c) {
      has_[c] = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
    }
    for (const char c : punctuation) has_[static_cast<uint8_t>(c)] = true;
  }

  bool has_all(std::string_view text) const {
    return std::ranges::all_of(text, [this](char c) { return has_[static_cast<uint8_t>(c)]; });
  }

 private:
  std::array<bool, 256> has_{};
};

bool is_token(std::string_view text) {
  static constexpr NameAlphabet kAllowed("!#$%&'*+-.^_`|~");
  return !text.empty() && kAllowed.has_all(text);
}

// RFC 9112, 3.2: a server must reject a Host field that is not a valid host and port.
bool is_host(std::string_view text) {
  static constexpr NameAlphabet kAllowed("-._~%!$&'()*+,;=[]:");
  return kAllowed.has_all(text);
}

// Most clients use the standard spelling, and an exact comparison is faster.
bool is_same_name(std::string_view a, std::string_view b) {
  return a.size() == b.size() && (a == b || sdk::equal_ignoring_case(a, b));
}

// Returns the number of items in a list that equal `token`, and the number of all items.
std::pair<size_t, size_t> count_token(std::string_view list, std::string_view token) {
  std::pair<size_t, size_t> counts;
  while (!list.empty()) {
    const std::string_view item = list.substr(0, list.find(','));
    list.remove_prefix(std::min(list.size(), item.size() + 1));
    counts.first += sdk::equal_ignoring_case(sdk::trim(item), token) ? 1U : 0U;
    ++counts.second;
  }
  return counts;
}

// Takes a line off the front, without its CRLF.
std::string_view next_line(std::string_view* rest) {
  const size_t end = rest->find("\r\n");
  const std::string_view line = rest->substr(0, end);
  rest->remove_prefix(end == std::string_view::npos ? rest->size() : end + 2);
  if (line.find('\r') != std::string_view::npos) {
    throw refused(400, "the header contains a bare carriage return");
  }
  return line;
}

// Returns the path and the query of a request target.
std::string_view origin_form(std::string_view target) {
  // The absolute form is for proxies, but a server has to understand it.
  if (target.starts_with("http://") || target.starts_with("https://")) {
    const size_t slash = target.find('/', target.find("//") + 2);
    target = slash == std::string_view::npos ? "/" : target.substr(slash);
  }
  return target.substr(0, target.find('#'));
}

// Returns the method, the target and the version.
std::array<std::string_view, 3> split_request_line(std::string_view line) {
  if (line.size() > kTargetBytesMax) {
    throw refused(
        414, "the request line exceeds the limit of " + std::to_string(kTargetBytesMax) + " bytes");
  }
  const size_t first = line.find(' '), last = line.rfind(' ');
  const auto is_blank = [](char c) { return c == ' ' || c == '\t' || c == '\v' || c == '\f'; };
  const bool two_spaces = first != last && std::ranges::count_if(line, is_blank) == 2;
  if (!two_spaces || !is_token(line.substr(0, first))) {
    throw refused(400, "the request line is malformed");
  }
  const std::string_view target = line.substr(first + 1, last - first - 1);
  if (const std::string_view path = origin_form(target); !path.starts_with('/') && path != "*") {
    throw refused(400, "the request target must be a path");
  }
  const std::string_view version = line.substr(last + 1);
  if (version != "HTTP/1.1" && version != "HTTP/1.0") {
    throw refused(505, "only HTTP/1.1 and HTTP/1.0 are supported");
  }
  return {line.substr(0, first), target, version};
}

// Returns the name and the untrimmed value of a field.
std::pair<std::string_view, std::string_view> split_field(std::string_view line) {
  if (line.front() == ' ' || line.front() == '\t') {
    throw refused(400, "a folded header field is not accepted");
  }
  const size_t colon = line.find(':');
  if (colon == std::string_view::npos || !is_token(line.substr(0, colon))) {
    throw refused(400, "a header field has a malformed name");
  }
  return {line.substr(0, colon), line.substr(colon + 1)};
}

// Poco rejects long fields, decodes RFC 2047 words, and also trims \v and \f.
bool poco_preserves(std::string_view name, std::string_view value) {
  return name.size() <= kFieldNameBytesMax && value.size() <= kPocoValueBytesMax &&
         value.find("=?") == value.npos && value.find('\v') == value.npos &&
         value.find('\f') == value.npos;
}

// Returns the length of the fields before the first one that Poco would not preserve.
size_t check_fields(std::string_view fields) {
  size_t preserved_bytes = 0;
  bool are_all_preserved = true;
  uint32_t seen = 0;
  std::string_view repeated;
  std::string_view rest = fields, line;
  for (size_t count = 0; !(line = next_line(&rest)).empty(); ++count) {
    const auto [name, value] = split_field(line);
    if (count == kFieldsMax) {
      throw refused(400, "more than " + std::to_string(kFieldsMax) + " header fields");
    }
    for (size_t i = 0; i < std::size(kSingleFields) && repeated.empty(); ++i) {
      if (!is_same_name(name, kSingleFields[i])) continue;
      if ((seen >> i & 1) != 0) repeated = kSingleFields[i];
      seen |= 1u << i;
    }
    are_all_preserved = are_all_preserved && poco_preserves(name, value);
    if (are_all_preserved) preserved_bytes = fields.size() - rest.size();
  }
  if (!repeated.empty()) {
    throw refused(400, "header field " + std::string(repeated) + " is given twice");
  }
  return preserved_bytes;
}

}  // namespace

size_t find_head_end(std::string_view bytes, size_t* checked) {
  // Respond immediately to a node that mistakes this port for a peer port, so that it can report
  // that.
  if (!bytes.empty() && bytes.front() == '\0') throw refused(400, "this port speaks HTTP");
  for (size_t i = *checked; i < bytes.size();) {
    const size_t lf = bytes.find('\n', i);
    if (lf == std::string_view::npos) break;
    if (lf == 0 || bytes[lf - 1] != '\r') {
      throw refused(400, "a header line does not end in CRLF");
    }
    if (lf >= 3 && bytes[lf - 2] == '\n') return lf + 1;
    i = *checked = lf + 1;
  }
  return 0;
}

void RequestHead::parse(std::string_view head) {
  if (head.find('\0') != head.npos) throw refused(400, "the header contains a NUL byte");
  std::string_view rest = head;
  const auto [method, uri, version] = split_request_line(next_line(&rest));
  thread_local std::string text;  // Poco's setters take no views
  setMethod(text.assign(method));
  setURI(text.assign(uri));
  const std::string_view target = origin_form(getURI());
  path_ = target.substr(0, target.find('?'));
  query_ = target.substr(std::min(path_.size() + 1, target.size()));
  // Reading the fields is most of the work, and many clients repeat them in every request.
  if (!rest.empty() && rest == kept_fields_ && version == getVersion()) return;
  setVersion(text.assign(version));
  text = kept_fields_;
  kept_fields_.clear();
  const bool is_updated = !text.empty() && update_values(text, rest);
  if (!is_updated) read_fields(rest);
  const bool has_joined = !is_updated && join_lists();
  take_connection();
  take_length();
  take_expect();
  // RFC 9110, 14.5: the body would replace the whole value.
  if (has("Content-Range"))
    throw refused(400, "Content-Range is not supported: send the whole value");
  if (rest.size() <= kKeptFieldsBytesMax && !has_joined) kept_fields_ = rest;
}

// Often only a length or a trace id has changed. Returns false if the names differ too.
bool RequestHead::update_values(std::string_view old_fields, std::string_view fields) {
  while (!old_fields.empty()) {
    const std::string_view old_line = next_line(&old_fields), line = next_line(&fields);
    if (line == old_line) continue;
    const std::string_view name = old_line.substr(0, old_line.find(':'));
    const auto has_name = [name](const auto& field) { return is_same_name(field.first, name); };
    if (std::count_if(begin(), end(), has_name) != 1) return false;
    if (!line.starts_with(old_line.substr(0, name.size() + 1))) return false;
    // Poco offers only constant iterators, and set() would allocate.
    const_cast<std::string&>(std::find_if(begin(), end(), has_name)->second) =
        sdk::trim(line.substr(name.size() + 1));
  }
  return true;
}

// Poco reads the first fields. The others are added afterwards, so repeated ones keep their order.
void RequestHead::read_fields(std::string_view fields) {
  std::string_view rest = fields.substr(check_fields(fields));
  // A stream is too expensive to construct for each request, or to keep for each connection.
  thread_local std::istringstream stream;
  thread_local std::string text;
  stream.clear();
  stream.str(text.assign(fields, 0, fields.size() - rest.size()).append("\r\n"));
  clear();
  HTTPMessage::read(stream);
  for (std::string_view line; !(line = next_line(&rest)).empty();) {
    const auto [name, value] = split_field(line);
    if (name.size() <= kFieldNameBytesMax) add(std::string(name), std::string(sdk::trim(value)));
  }
}

// Returns true if any list had several lines.
bool RequestHead::join_lists() {
  bool has_joined = false;
  for (const char* name : kListFields) {
    const auto has_name = [name](const auto& field) { return is_same_name(field.first, name); };
    if (std::count_if(begin(), end(), has_name) < 2) continue;
    std::string list;
    for (const auto& field : *this) {
      if (has_name(field)) list.append(list.empty() ? "" : ", ").append(field.second);
    }
    erase(name);
    add(name, list);
    has_joined = true;
  }
  return has_joined;
}

void RequestHead::take_connection() {
  const std::string_view options = field_of(*this, CONNECTION);
  keep_alive_ = count_token(options, "close").first == 0 &&
                (http_1_1() || count_token(options, "keep-alive").first != 0);
  const auto host = find(HOST);
  if (host == end() && http_1_1()) throw refused(400, "header field Host is missing");
  if (host != end() && !is_host(host->second)) {
    throw refused(400, "header field Host is malformed");
  }
}

void RequestHead::take_length() {
  content_length_.reset();
  chunked_ = has(TRANSFER_ENCODING);
  if (chunked_) {
    if (has(CONTENT_LENGTH)) {
      throw refused(400, "Content-Length and Transfer-Encoding cannot be combined");
    }
    if (!http_1_1()) throw refused(400, "HTTP/1.0 does not support Transfer-Encoding");
    if (!getChunkedTransferEncoding()) {
      throw HttpError(501, "unsupported", "the only Transfer-Encoding supported is chunked");
    }
  } else if (const auto length = find(CONTENT_LENGTH); length != end()) {
    content_length_ = sdk::parse_number<uint64_t>(length->second);
    if (!content_length_) throw refused(400, "Content-Length is not a number");
  }
}

void RequestHead::take_expect() {
  expects_continue_ = false;
  if (!has(EXPECT)) return;
  const auto [known, all] = count_token(field_of(*this, EXPECT), "100-continue");
  if (known == 0 || known != all)
    throw refused(417, "the only expectation supported is 100-continue");
  expects_continue_ = http_1_1();
}

}  // namespace kvstore::net
