// Goal: forwarded and administrative requests and their responses survive the wire; damage is
// refused.
// Method: round trips, every truncation and flipped bit, and forged frames with valid checksums.
#include "wire/peer_codec.hpp"

#include <doctest/doctest.h>

#include "mutations.hpp"
#include "wire/checked_frame.hpp"

namespace kvstore::wire::test::peer_codec_test {
namespace {

SharedBytes shared(const std::string& bytes) {
  return SharedBytes::copy_of(bytes);
}

ForwardRequest forward_request() {
  return {77, 5000, shared(std::string(100, 'c'))};
}
ForwardResponse forward_response() {
  return {uint64_t{1} << 40, Code::kIndeterminate, "who knows", 3, 1u << 20, shared("result")};
}
ControlRequest control_request() {
  return {1, 10000, "cluster.add", "{\"node_id\":\"n2\"}"};
}
ControlResponse control_response() {
  return {2, Code::kConflict, "taken", "{}"};
}

// Checks that nothing but the good bytes decodes.
template <typename Decode>
void check_damage(const std::string& good, Decode decode) {
  REQUIRE(decode(shared(good)).ok());
  for (const std::string& bad : mutations(good))
    CHECK(decode(shared(bad)).status().code() == Code::kCorrupt);
}

// Applies `change` to a valid frame and recomputes its checksum.
template <typename Change>
SharedBytes forged(std::string frame, Change change) {
  frame.resize(frame.size() - sizeof(uint32_t));
  change(frame);
  append_checksum(&frame);
  return SharedBytes(std::move(frame));
}

}  // namespace

TEST_CASE("the refusal of a user survives the wire") {
  for (const Code code : {Code::kUnauthenticated, Code::kDenied}) {
    const ForwardResponse forward{1, code, "no", 0, 0, {}};
    const ControlResponse control{1, code, "no", ""};
    CHECK(*decode_forward_response(shared(encode(forward))) == forward);
    CHECK(*decode_control_response(shared(encode(control))) == control);
  }
}

TEST_CASE("requests and responses survive the wire") {
  CHECK(*decode_forward_request(shared(encode(forward_request()))) == forward_request());
  CHECK(*decode_forward_response(shared(encode(forward_response()))) == forward_response());
  CHECK(*decode_control_request(shared(encode(control_request()))) == control_request());
  CHECK(*decode_control_response(shared(encode(control_response()))) == control_response());
  CHECK(*decode_forward_request(shared(encode(ForwardRequest()))) == ForwardRequest());
  CHECK(*decode_forward_response(shared(encode(ForwardResponse()))) == ForwardResponse());
  CHECK(*decode_control_request(shared(encode(ControlRequest()))) == ControlRequest());
  CHECK(*decode_control_response(shared(encode(ControlResponse()))) == ControlResponse());
}

TEST_CASE("a control request has kind 6 only if it has a sender") {
  ControlRequest user = control_request(), node = control_request();
  user.caller = {300, 2, uint64_t{1} << 52, 9};
  node.from_node = true;
  CHECK(*frame_kind(encode(control_request())) == FrameKind::kControlRequest);
  for (const ControlRequest& request : {user, node}) {
    CHECK(*frame_kind(encode(request)) == FrameKind::kIdentifiedControlRequest);
    CHECK(*decode_control_request(shared(encode(request))) == request);
    check_damage(encode(request), decode_control_request);
  }
  const auto unknown = forged(encode(node), [](std::string& f) { f.back() = 3; });
  CHECK(decode_control_request(unknown).status().code() == Code::kCorrupt);
}

TEST_CASE("commands and results are slices of the payload") {
  SharedBytes payload = shared(encode(forward_request()));
  auto request = decode_forward_request(payload);
  REQUIRE(request.ok());
  CHECK(request->command.owner() == payload.owner());
  CHECK(request->command.data() > payload.data());
}

TEST_CASE("no damaged request or response is accepted") {
  check_damage(encode(forward_request()), decode_forward_request);
  check_damage(encode(forward_response()), decode_forward_response);
  check_damage(encode(control_request()), decode_control_request);
  check_damage(encode(control_response()), decode_control_response);
}

TEST_CASE("decoding errors name the problem") {
  CHECK(decode_control_request(shared("abc")).status().message() == "control request: truncated");
  CHECK(decode_control_request(shared("abcdef")).status().message() ==
        "control request: wrong checksum");
  CHECK(decode_control_request(shared(encode(control_response()))).status().message() ==
        "control request: unexpected frame kind");
  auto extended = forged(encode(control_request()), [](std::string& f) { f += "x"; });
  CHECK(decode_control_request(extended).status().message() == "control request: trailing bytes");
  auto cut = forged(encode(control_request()), [](std::string& f) { f.pop_back(); });
  CHECK(decode_control_request(cut).status().message() ==
        "control request: malformed or truncated");
  auto code = forged(encode(control_response()), [](std::string& f) { f[2] = 1; });
  CHECK(decode_control_response(code).status().message().starts_with("control response: code "));
  auto long_length = forged(encode(ForwardRequest()), [](std::string& f) { f.back() = 100; });
  CHECK(decode_forward_request(long_length).status().message() ==
        "forwarded request: malformed or truncated");
}

}  // namespace kvstore::wire::test::peer_codec_test
