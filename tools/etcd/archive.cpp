// The zip format is in PKWARE's APPNOTE.TXT, sections 4.3 and 4.5.3.
#include "etcd/archive.hpp"

#include <algorithm>
#include <memory>

#include <fmt/format.h>
#include <zlib.h>

#include "base/codec.hpp"

namespace kvstore::etcd {
namespace {

using namespace std::string_view_literals;
using Method = ArchivedFile::Method;

constexpr uint64_t kZipDirectoryBytesMax = 1 << 20;
// Real snapshots shrink about tenfold, but a file of etcd's log ends in up to 64 MB of zeros.
constexpr uint64_t kUnpackedBytesFree = 64 << 20, kUnpackRatioMax = 200;
constexpr uint32_t kInZip64 = UINT32_MAX;

Status damaged_archive() {
  return corrupt("the compressed file is damaged or truncated");
}

uint32_t read_u16(Decoder* d) {
  const uint32_t low = d->u8();
  return low | uint32_t{d->u8()} << 8;
}

Result<Extent> find_zip_directory(int fd, uint64_t bytes) {
  constexpr size_t kLocatorBytes = 20, kEnd64Bytes = 56;
  const uint64_t tail_bytes = std::min<uint64_t>(bytes, 65 << 10);  // with the longest comment
  std::string tail, end64;
  if (Status s = read_extent(fd, {bytes - tail_bytes, tail_bytes}, &tail); !s.ok()) return s;
  const size_t end = tail.rfind("PK\5\6");
  if (end == std::string::npos || end < kLocatorBytes) return damaged_archive();
  Decoder d(Bytes(tail).substr(end - kLocatorBytes));
  Decoder locator(d.raw(kLocatorBytes));
  d.raw(12);  // signature, disks, counts
  Extent directory;
  directory.bytes = d.u32();
  directory.offset = d.u32();
  if (!d.ok()) return damaged_archive();
  if (!locator.raw(8).starts_with("PK\6\7")) return directory;
  if (Status s = read_extent(fd, {locator.u64(), kEnd64Bytes}, &end64); !s.ok()) return s;
  d = Decoder(Bytes(end64).substr(kEnd64Bytes - 16));
  directory.bytes = d.u64();
  directory.offset = d.u64();
  return directory;
}

Result<Method> zip_method(uint32_t flags, uint32_t method) {
  constexpr std::pair<uint32_t, Bytes> kNames[] = {
      {9, "deflate64"}, {12, "bzip2"}, {14, "lzma"}, {93, "zstd"}, {95, "xz"}};
  if ((flags & 1) != 0)
    return Status(Code::kUnsupported, "the zip file is encrypted: unpack it first");
  if (method == 0 || method == Z_DEFLATED) return method == 0 ? Method::kStored : Method::kDeflate;
  std::string name = fmt::format("method {}", method);
  for (const auto& [number, known] : kNames) {
    if (number == method) name = known;
  }
  return Status(Code::kUnsupported,
                "the zip file is compressed with " + name + ": unpack it first");
}

Result<ArchivedFile> read_zip_entry(int fd, Decoder* d) {
  constexpr uint64_t kLocalHeaderBytes = 30;
  if (!d->raw(8).starts_with("PK\1\2")) return damaged_archive();
  const uint32_t flags = read_u16(d);
  const Result<Method> method = zip_method(flags, read_u16(d));
  if (!method) return method.status();
  d->u32();  // time
  const uint32_t checksum = d->u32();
  uint64_t packed_bytes = d->u32(), plain_bytes = d->u32();
  const uint32_t name_bytes = read_u16(d), extra_bytes = read_u16(d), comment_bytes = read_u16(d);
  d->u64();  // disk, attributes
  uint64_t offset = d->u32();
  const Bytes name = d->raw(name_bytes);
  for (Decoder extra(d->raw(extra_bytes)); extra.ok() && !extra.done();) {
    const bool is_zip64 = read_u16(&extra) == 1;
    Decoder field(extra.raw(read_u16(&extra)));
    for (uint64_t* number : {&plain_bytes, &packed_bytes, &offset}) {
      if (is_zip64 && *number == kInZip64) *number = field.u64();
    }
  }
  d->raw(comment_bytes);
  if (!d->ok()) return damaged_archive();
  std::string header;
  if (Status s = read_extent(fd, {offset, kLocalHeaderBytes}, &header); !s.ok()) return s;
  Decoder sizes(Bytes(header).substr(kLocalHeaderBytes - 4));  // of its own name and extra fields
  offset += kLocalHeaderBytes + read_u16(&sizes) + read_u16(&sizes);
  return ArchivedFile{*method, {offset, packed_bytes}, checksum, std::string(name)};
}

Status read_pieces(int fd, Extent extent, FunctionRef<Status(std::string&)> sink) {
  std::string piece;
  for (uint64_t done = 0; done < extent.bytes; done += piece.size()) {
    piece.clear();
    const uint64_t bytes = std::min<uint64_t>(extent.bytes - done, tools::kPieceBytes);
    if (Status s = read_extent(fd, {extent.offset + done, bytes}, &piece); !s.ok()) return s;
    if (Status s = sink(piece); !s.ok()) return s;
  }
  return Status();
}

Status inflate_file(int fd, const ArchivedFile& file, tools::ByteSink sink) {
  z_stream stream{};
  const int format = file.method == Method::kGzip ? MAX_WBITS + 16 : -MAX_WBITS;
  int result = inflateInit2(&stream, format);
  KVS_ASSERT(result == Z_OK);
  const std::unique_ptr<z_stream, decltype(&inflateEnd)> end(&stream, inflateEnd);
  std::vector<uint8_t> plain(tools::kPieceBytes);
  uint64_t packed_bytes = 0, plain_bytes = 0;
  const Status read = read_pieces(fd, file.data, [&](std::string& piece) {
    packed_bytes += piece.size();
    stream.next_in = reinterpret_cast<uint8_t*>(piece.data());
    stream.avail_in = static_cast<uInt>(piece.size());
    while (stream.avail_in != 0 || (result == Z_OK && stream.avail_out == 0)) {
      if (result == Z_STREAM_END) inflateReset(&stream);  // gzip files can be concatenated
      stream.next_out = plain.data();
      stream.avail_out = static_cast<uInt>(plain.size());
      result = inflate(&stream, Z_NO_FLUSH);
      if (result != Z_OK && result != Z_STREAM_END && result != Z_BUF_ERROR)
        return damaged_archive();
      plain_bytes += plain.size() - stream.avail_out;
      if (plain_bytes >
          std::max(kUnpackedBytesFree, kUnpackRatioMax * (packed_bytes - stream.avail_in)))
        return invalid(
            "it unpacks to more than 64 MiB and 200 times its size: if you trust it, unpack it "
            "first");
      if (Status s = sink(as_bytes(plain.data(), plain.size() - stream.avail_out)); !s.ok())
        return s;
    }
    return Status();
  });
  return read.ok() && result != Z_STREAM_END ? damaged_archive() : read;
}

}  // namespace

Bytes archive_format(Bytes head) {
  constexpr std::pair<Bytes, Bytes> kMagics[] = {
      {"\x1f\x8b", "gzip"},     {"PK\3\4", "zip"},   {"\x28\xb5\x2f\xfd", "zstd"},
      {"\3757zXZ", "xz"},       {"BZh", "bzip2"},    {"\x04\x22\x4d\x18", "lz4"},
      {"7z\xbc\xaf", "7z"},     {"LZIP", "lzip"},    {"\x5d\0\0"sv, "lzma"},
      {"\x1f\x9d", "compress"}, {"\x89LZO", "lzop"}, {"\xff\6\0\0"sv, "snappy"},
      {"\x78\x9c", "zlib"},     {"Rar!", "rar"}};
  constexpr size_t kTarMagicOffset = 257;
  for (const auto& [magic, name] : kMagics) {
    if (head.starts_with(magic)) return name;
  }
  return head.find("ustar", kTarMagicOffset) == kTarMagicOffset ? "tar" : "";
}

Result<std::vector<ArchivedFile>> list_zip(int fd, uint64_t bytes) {
  const Result<Extent> extent = find_zip_directory(fd, bytes);
  if (!extent) return extent.status();
  if (extent->bytes > kZipDirectoryBytesMax)
    return Status(Code::kUnsupported, "the zip file has too many entries: unpack it first");
  std::string directory;
  if (Status s = read_extent(fd, *extent, &directory); !s.ok()) return s;
  std::vector<ArchivedFile> files;
  for (Decoder d(directory); !d.done();) {
    const Result<ArchivedFile> file = read_zip_entry(fd, &d);
    if (!file) return file.status();
    files.push_back(*file);
  }
  return files;
}

Status extract(int fd, const ArchivedFile& file, tools::ByteSink sink) {
  if (file.method == Method::kGzip) return inflate_file(fd, file, sink);
  uLong checksum = 0;
  const auto take = [&](Bytes piece) {
    checksum = crc32_z(checksum, reinterpret_cast<const uint8_t*>(piece.data()), piece.size());
    return sink(piece);
  };
  const Status read = file.method == Method::kStored ? read_pieces(fd, file.data, take)
                                                     : inflate_file(fd, file, take);
  return read.ok() && checksum != file.crc32 ? damaged_archive() : read;
}

}  // namespace kvstore::etcd
