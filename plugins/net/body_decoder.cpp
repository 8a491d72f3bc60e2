#include "net/body_decoder.hpp"

#include <algorithm>
#include <charconv>

namespace kvstore::net {
namespace {

constexpr size_t kChunkLineBytesMax = 256;
constexpr size_t kTrailerBytesMax = 8192;
constexpr uint64_t kShortRestBytes = 64 << 10;

HttpError malformed(const char* what) {
  return HttpError(400, "bad_request", what);
}

}  // namespace

BodyDecoder::BodyDecoder(const RequestHead& head)
    : chunked_(head.chunked()),
      next_(chunked_ ? Next::kChunkSize : Next::kBytes),
      at_end_(!head.has_body()),
      left_(head.content_length().value_or(0)) {}

void BodyDecoder::decode(std::string_view* input, size_t max, std::string* out) {
  const size_t size_max = out->size() + max;
  while (!at_end_) {
    if (next_ == Next::kBytes) {
      const size_t bytes = static_cast<size_t>(
          std::min<uint64_t>(left_, std::min(input->size(), size_max - out->size())));
      out->append(input->substr(0, bytes));
      input->remove_prefix(bytes);
      left_ -= bytes;
      if (left_ != 0) return;
      at_end_ = !chunked_;
      next_ = Next::kChunkEnd;
    } else if (next_ == Next::kChunkSize) {
      if (!next_chunk(input)) return;
    } else if (next_ == Next::kChunkEnd) {
      if (!end_of_chunk(input)) return;
    } else if (!trailer_line(input)) {
      return;
    }
  }
}

// Consumes the next line and returns it without CRLF. Returns nullopt if it is incomplete.
std::optional<std::string_view> BodyDecoder::take_line(std::string_view* input) {
  const size_t lf = input->find('\n');
  if (std::min(lf, input->size()) > kChunkLineBytesMax) {
    throw malformed("a line of the chunked body is too long");
  }
  if (lf == std::string_view::npos) return std::nullopt;
  if (lf == 0 || (*input)[lf - 1] != '\r') {
    throw malformed("a line of the chunked body does not end in CRLF");
  }
  const std::string_view line = input->substr(0, lf - 1);
  input->remove_prefix(lf + 1);
  return line;
}

bool BodyDecoder::next_chunk(std::string_view* input) {
  const auto line = take_line(input);
  if (!line) return false;
  const std::string_view digits = line->substr(0, line->find_first_of("; \t"));
  const auto [end, error] =
      std::from_chars(digits.data(), digits.data() + digits.size(), left_, 16);
  if (digits.empty() || error != std::errc() || end != digits.data() + digits.size()) {
    throw malformed("a chunk of the body has a malformed size");
  }
  next_ = left_ == 0 ? Next::kTrailer : Next::kBytes;
  return true;
}

bool BodyDecoder::end_of_chunk(std::string_view* input) {
  const auto line = take_line(input);
  if (!line) return false;
  if (!line->empty()) throw malformed("a chunk of the body is longer than its declared size");
  next_ = Next::kChunkSize;
  return true;
}

bool BodyDecoder::trailer_line(std::string_view* input) {
  const auto line = take_line(input);
  if (!line) return false;
  trailer_bytes_ += line->size();
  if (trailer_bytes_ > kTrailerBytesMax) throw malformed("the trailer of the body is too long");
  at_end_ = line->empty();
  return true;
}

bool BodyDecoder::rest_is_short() const {
  return at_end_ || (!chunked_ && left_ <= kShortRestBytes);
}

}  // namespace kvstore::net
