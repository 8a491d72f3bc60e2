#include "h2/gzip.hpp"

#include <array>
#include <memory>
#include <new>

#define ZLIB_CONST
#include <zlib.h>

#include "rpc/status.hpp"

namespace kvstore::grpc::h2 {

std::string gunzip(std::string_view compressed, uint64_t bytes_max) {
  constexpr int kGzipOnly = 16;  // added to the window bits
  z_stream stream{};
  if (inflateInit2(&stream, MAX_WBITS + kGzipOnly) != Z_OK) throw std::bad_alloc();
  const std::unique_ptr<z_stream, decltype(&inflateEnd)> owner(&stream, inflateEnd);
  stream.next_in = reinterpret_cast<const Bytef*>(compressed.data());
  stream.avail_in = static_cast<uInt>(compressed.size());
  std::string out;
  std::array<char, 16 << 10> piece{};
  int result = Z_OK;
  while (result == Z_OK) {
    stream.next_out = reinterpret_cast<Bytef*>(piece.data());
    stream.avail_out = piece.size();
    result = inflate(&stream, Z_NO_FLUSH);
    out.append(piece.data(), piece.size() - stream.avail_out);
    if (result == Z_STREAM_END && stream.avail_in != 0)
      result = inflateReset(&stream);  // next member
    if (out.size() > bytes_max) {
      throw Status(Code::kResourceExhausted,
                   "grpc: received message after decompression larger than max " +
                       std::to_string(bytes_max));
    }
  }
  if (result != Z_STREAM_END)
    throw Status(Code::kInternal, "grpc: failed to decompress the received message");
  return out;
}

}  // namespace kvstore::grpc::h2
