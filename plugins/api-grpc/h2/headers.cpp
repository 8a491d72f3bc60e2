#include "h2/headers.hpp"

#include <algorithm>

#include <kvstore/sdk/text/ascii.hpp>

namespace kvstore::grpc::h2 {
namespace {

constexpr size_t kTimeoutDigitsMax = 8;
constexpr size_t kStatusMessageBytesMax = 2048;

bool is_grpc_content_type(std::string_view value) {
  value = value.substr(0, value.find(';'));
  return value == "application/grpc" || value == "application/grpc+proto";
}

}  // namespace

std::optional<uint64_t> parse_timeout_ns(std::string_view text) {
  constexpr std::string_view kUnits = "numSMH";
  constexpr uint64_t kHourNs = 3'600'000'000'000;
  constexpr uint64_t kUnitNs[] = {1, 1000, 1'000'000, 1'000'000'000, kHourNs / 60, kHourNs};
  constexpr uint64_t kCenturyNs = kHourNs * 24 * 365 * 100;
  if (text.size() < 2 || text.size() > kTimeoutDigitsMax + 1) return std::nullopt;
  const size_t unit = kUnits.find(text.back());
  const auto count = sdk::parse_number<uint64_t>(text.substr(0, text.size() - 1));
  if (unit == std::string_view::npos || !count) return std::nullopt;
  return std::min(*count, kCenturyNs / kUnitNs[unit]) * kUnitNs[unit];
}

std::string encode_status_message(std::string_view message) {
  constexpr std::string_view kDigits = "0123456789ABCDEF";
  std::string out;
  for (size_t i = 0; i < message.size() && out.size() < kStatusMessageBytesMax; ++i) {
    const size_t byte = static_cast<unsigned char>(message[i]);
    if (byte >= ' ' && byte <= '~' && byte != '%') {
      out.push_back(message[i]);
    } else {
      out.append({'%', kDigits[byte / 16], kDigits[byte % 16]});
    }
  }
  // A field value must not begin or end with a space (RFC 9113, section 8.2.1).
  if (out.ends_with(' ')) out = out.substr(0, out.size() - 1).append("%20");
  if (out.starts_with(' ')) out = std::string("%20").append(out, 1);
  return out;
}

void RequestHeaders::add(std::string_view name, std::string_view value, const Router& router,
                         uint64_t now_ns) {
  const auto fail = [&](Code code, const char* text) {
    error = Status(code, std::string(text).append(value));
  };
  if (name == ":path") {
    method = router.find(value);
    if (method == nullptr) fail(Code::kUnimplemented, "unknown method ");
  } else if (name == ":method") {
    is_post = value == "POST";
  } else if (name == "content-type") {
    is_grpc = is_grpc_content_type(value);
  } else if (name == "grpc-timeout") {
    const std::optional<uint64_t> timeout_ns = parse_timeout_ns(value);
    if (!timeout_ns) return fail(Code::kInternal, "malformed grpc-timeout: ");
    metadata.deadline_ns = now_ns + *timeout_ns;
  } else if (name == "grpc-encoding") {
    uses_gzip = value == "gzip";
    if (!uses_gzip && value != "identity")
      fail(Code::kUnimplemented, "unsupported grpc-encoding: ");
  } else if (name == "client-api-version") {
    metadata.is_etcd_go_client = true;
  } else if (name == "hasleader") {
    metadata.requires_leader = value == "true";
  } else if (name == "token" || name == "authorization") {
    metadata.credential = value;
  }
}

std::optional<Rejection> RequestHeaders::check() const {
  if (!is_grpc) {
    return Rejection{"415", Status(Code::kInvalidArgument,
                                   "content-type must be application/grpc; use HTTP/1.1 for JSON")};
  }
  if (!is_post) return Rejection{"405", Status(Code::kInternal, "the method must be POST")};
  if (error.code != Code::kOk) return Rejection{"200", error};
  if (method == nullptr) return Rejection{"400", Status(Code::kInternal, ":path is missing")};
  return std::nullopt;
}

}  // namespace kvstore::grpc::h2
