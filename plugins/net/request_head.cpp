#include "net/request_head.hpp"

#include <algorithm>
#include <array>
#include <string>

#include <kvstore/sdk/text/ascii.hpp>

namespace kvstore::net {
namespace {

constexpr size_t kTargetBytesMax = 16384;
constexpr size_t kFieldsMax = 100;

// Fields that a server interprets and that would be ambiguous if repeated.
constexpr std::string_view kSingleFields[] = {"Content-Length",
                                              "Transfer-Encoding",
                                              "Host",
                                              "Content-Type",
                                              "Content-Encoding",
                                              "If-Match",
                                              "If-None-Match",
                                              "Authorization",
                                              "Expect",
                                              "Connection",
                                              "Origin",
                                              "Idempotency-Key",
                                              "Idempotency-Revision",
                                              "X-Kvstore-Cluster",
                                              "Last-Event-ID",
                                              "Sec-Fetch-Site",
                                              "Sec-Fetch-Mode"};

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

Method method_of(std::string_view name) {
  for (const Method method : {Method::kGet, Method::kPut, Method::kPost, Method::kDelete,
                              Method::kHead, Method::kOptions}) {
    if (name == method_name(method)) return method;
  }
  return Method::kOther;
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
  text_.assign(head);
  fields_.clear();
  if (text_.find('\0') != std::string::npos) throw refused(400, "the header contains a NUL byte");
  std::string_view rest = text_;
  take_request_line(next_line(&rest));
  for (std::string_view line = next_line(&rest); !line.empty(); line = next_line(&rest)) {
    take_field(line);
  }
  refuse_duplicates();
  take_connection();
  take_length();
  take_expect();
}

// Takes a line off the front, without its CRLF.
std::string_view RequestHead::next_line(std::string_view* rest) {
  const size_t end = rest->find("\r\n");
  const std::string_view line = rest->substr(0, end);
  rest->remove_prefix(end == std::string_view::npos ? rest->size() : end + 2);
  if (line.find('\r') != std::string_view::npos) {
    throw refused(400, "the header contains a bare carriage return");
  }
  return line;
}

void RequestHead::take_request_line(std::string_view line) {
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
  method_ = method_of(line.substr(0, first));
  take_target(line.substr(first + 1, last - first - 1));
  const std::string_view version = line.substr(last + 1);
  if (version != "HTTP/1.1" && version != "HTTP/1.0") {
    throw refused(505, "only HTTP/1.1 and HTTP/1.0 are supported");
  }
  http_1_1_ = version == "HTTP/1.1";
}

void RequestHead::take_field(std::string_view line) {
  if (line.front() == ' ' || line.front() == '\t') {
    throw refused(400, "a folded header field is not accepted");
  }
  const size_t colon = line.find(':');
  if (colon == std::string_view::npos || !is_token(line.substr(0, colon))) {
    throw refused(400, "a header field has a malformed name");
  }
  if (fields_.size() == kFieldsMax) {
    throw refused(400, "more than " + std::to_string(kFieldsMax) + " header fields");
  }
  fields_.push_back({line.substr(0, colon), trim(line.substr(colon + 1))});
}

void RequestHead::refuse_duplicates() const {
  uint32_t seen = 0;
  for (const auto& [name, value] : fields_) {
    for (size_t i = 0; i < std::size(kSingleFields); ++i) {
      if (!is_same_name(name, kSingleFields[i])) continue;
      if ((seen >> i & 1) != 0) {
        throw refused(400, "header field " + std::string(kSingleFields[i]) + " is given twice");
      }
      seen |= 1u << i;
    }
  }
}

void RequestHead::take_target(std::string_view target) {
  // The absolute form is for proxies, but a server has to understand it.
  if (target.starts_with("http://") || target.starts_with("https://")) {
    const size_t slash = target.find('/', target.find("//") + 2);
    target = slash == std::string_view::npos ? "/" : target.substr(slash);
  }
  target = target.substr(0, target.find('#'));
  if (target.empty() || (target[0] != '/' && target != "*")) {
    throw refused(400, "the request target must be a path");
  }
  const size_t mark = target.find('?');
  path_ = target.substr(0, mark);
  query_ = mark == std::string_view::npos ? std::string_view() : target.substr(mark + 1);
}

void RequestHead::take_connection() {
  const auto connection = find("Connection");
  const auto host = find("Host");
  if (http_1_1_) {
    keep_alive_ = !connection || !sdk::equal_ignoring_case(*connection, "close");
    if (!host) throw refused(400, "header field Host is missing");
  } else {
    keep_alive_ = connection && sdk::equal_ignoring_case(*connection, "keep-alive");
  }
  if (host && !is_host(*host)) {
    throw refused(400, "header field Host is malformed");
  }
}

void RequestHead::take_length() {
  content_length_.reset();
  chunked_ = false;
  if (const auto encoding = find("Transfer-Encoding")) {
    if (find("Content-Length")) {
      throw refused(400, "Content-Length and Transfer-Encoding cannot be combined");
    }
    if (!http_1_1_) throw refused(400, "HTTP/1.0 does not support Transfer-Encoding");
    if (!sdk::equal_ignoring_case(*encoding, "chunked")) {
      throw HttpError(501, "unsupported", "the only Transfer-Encoding supported is chunked");
    }
    chunked_ = true;
  } else if (const auto length = find("Content-Length")) {
    content_length_ = sdk::parse_number<uint64_t>(*length);
    if (!content_length_) throw refused(400, "Content-Length is not a number");
  }
}

void RequestHead::take_expect() {
  expects_continue_ = false;
  const auto expect = find("Expect");
  if (!expect) return;
  if (!sdk::equal_ignoring_case(*expect, "100-continue")) {
    throw refused(417, "the only expectation supported is 100-continue");
  }
  expects_continue_ = http_1_1_;
}

std::optional<std::string_view> RequestHead::find(std::string_view name) const {
  for (const Field& field : fields_) {
    if (is_same_name(field.name, name)) return field.value;
  }
  return std::nullopt;
}

}  // namespace kvstore::net
