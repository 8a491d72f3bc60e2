#include "wire/peer_codec.hpp"

#include <fmt/format.h>

#include "base/codec.hpp"
#include "kv/commands/command_codec.hpp"
#include "wire/checked_frame.hpp"
#include "wire/frame.hpp"

namespace kvstore::wire {
namespace {

constexpr size_t kFrameOverhead = 64;
// The sender of an identified control request.
constexpr uint8_t kFromNode = 1, kFromUser = 2;

FrameKind control_kind(bool identified) {
  return identified ? FrameKind::kIdentifiedControlRequest : FrameKind::kControlRequest;
}

std::string begin(FrameKind kind, uint64_t request, size_t content_bytes) {
  std::string out;
  out.reserve(kFrameOverhead + content_bytes);
  Encoder e(&out);
  e.u8(static_cast<uint8_t>(kind));
  e.varint(request);
  return out;
}

std::string finish(std::string frame) {
  append_checksum(&frame);
  return frame;
}

// Reads one frame of an expected kind; what it returns borrows from the payload.
class FrameReader {
 public:
  FrameReader(const SharedBytes& payload, FrameKind kind, const char* what)
      : payload_(payload), what_(what), in_(Bytes()) {
    auto content = checked_content(payload.view(), what);
    if (!content) {
      status_ = content.status();
      in_.fail();
      return;
    }
    in_ = Decoder(*content);
    if (in_.u8() != static_cast<uint8_t>(kind)) reject("unexpected frame kind");
  }

  Decoder& in() { return in_; }

  SharedBytes shared() {
    Bytes bytes = in_.bytes();
    if (bytes.empty()) return SharedBytes();
    return payload_.slice(static_cast<size_t>(bytes.data() - payload_.data()), bytes.size());
  }

  Code code() {
    auto number = static_cast<int32_t>(in_.u32());
    if (in_.ok() && code_name(static_cast<Code>(number)) == "unknown")
      reject(fmt::format("code {} is unknown", number));
    return static_cast<Code>(number);
  }

  void reject(const std::string& reason) {
    if (status_.ok()) status_ = Status(Code::kCorrupt, fmt::format("{}: {}", what_, reason));
    in_.fail();
  }

  // Call once at the end.
  Status done() {
    if (!in_.ok()) reject("malformed or truncated");
    if (!in_.done()) reject("trailing bytes");
    return status_;
  }

 private:
  const SharedBytes& payload_;
  const char* what_;
  Decoder in_;
  Status status_;
};

template <typename T>
Result<T> result_of(FrameReader& reader, T& message) {
  if (Status s = reader.done(); !s.ok()) return s;
  return std::move(message);
}

}  // namespace

std::string encode(const ForwardRequest& m) {
  std::string out = begin(FrameKind::kForwardRequest, m.request, m.command.size());
  Encoder e(&out);
  e.varint(m.timeout_ms);
  e.bytes(m.command.view());
  return finish(std::move(out));
}

std::string encode(const ForwardResponse& m) {
  std::string out =
      begin(FrameKind::kForwardResponse, m.request, m.message.size() + m.result.size());
  Encoder e(&out);
  e.u32(static_cast<uint32_t>(m.code));
  e.bytes(m.message);
  e.varint(m.term);
  e.varint(m.index);
  e.bytes(m.result.view());
  return finish(std::move(out));
}

std::string encode(const ControlRequest& m) {
  const bool identified = m.from_node || m.caller.user != 0;
  std::string out = begin(control_kind(identified), m.request, m.verb.size() + m.json.size());
  Encoder e(&out);
  e.varint(m.timeout_ms);
  e.bytes(m.verb);
  e.bytes(m.json);
  if (identified) e.u8(m.from_node ? kFromNode : kFromUser);
  if (identified && !m.from_node) kv::put_caller(&e, m.caller);
  return finish(std::move(out));
}

std::string encode(const ControlResponse& m) {
  std::string out = begin(FrameKind::kControlResponse, m.request, m.message.size() + m.json.size());
  Encoder e(&out);
  e.u32(static_cast<uint32_t>(m.code));
  e.bytes(m.message);
  e.bytes(m.json);
  return finish(std::move(out));
}

Result<ForwardRequest> decode_forward_request(const SharedBytes& payload) {
  FrameReader reader(payload, FrameKind::kForwardRequest, "forwarded request");
  ForwardRequest m;
  m.request = reader.in().varint();
  m.timeout_ms = reader.in().varint();
  m.command = reader.shared();
  return result_of(reader, m);
}

Result<ForwardResponse> decode_forward_response(const SharedBytes& payload) {
  FrameReader reader(payload, FrameKind::kForwardResponse, "response to a forwarded request");
  ForwardResponse m;
  m.request = reader.in().varint();
  m.code = reader.code();
  m.message = reader.in().bytes();
  m.term = reader.in().varint();
  m.index = reader.in().varint();
  m.result = reader.shared();
  return result_of(reader, m);
}

Result<ControlRequest> decode_control_request(const SharedBytes& payload) {
  const Result<FrameKind> kind = frame_kind(payload.view());
  const bool identified = kind && *kind == FrameKind::kIdentifiedControlRequest;
  FrameReader reader(payload, control_kind(identified), "control request");
  ControlRequest m;
  m.request = reader.in().varint();
  m.timeout_ms = reader.in().varint();
  m.verb = reader.in().bytes();
  m.json = reader.in().bytes();
  if (identified) {
    const uint8_t sender = reader.in().u8();
    m.from_node = sender == kFromNode;
    if (sender == kFromUser) m.caller = kv::take_caller(&reader.in());
    if (!m.from_node && m.caller.user == 0) reader.in().fail();
  }
  return result_of(reader, m);
}

Result<ControlResponse> decode_control_response(const SharedBytes& payload) {
  FrameReader reader(payload, FrameKind::kControlResponse, "control response");
  ControlResponse m;
  m.request = reader.in().varint();
  m.code = reader.code();
  m.message = reader.in().bytes();
  m.json = reader.in().bytes();
  return result_of(reader, m);
}

}  // namespace kvstore::wire
