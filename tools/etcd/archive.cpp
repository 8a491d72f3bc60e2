// libarchive would read both formats, but does not verify the checksum of a gzip file.
#include "etcd/archive.hpp"

#include <algorithm>
#include <memory>

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>
#include <zip.h>
#include <zlib.h>

namespace kvstore::etcd {
namespace {

constexpr Bytes kGzipMagic = "\x1f\x8b", kZipMagic = "PK\3\4";
constexpr int64_t kZipEntriesMax = 1024;
// Real snapshots shrink about tenfold, but a file of etcd's log ends in up to 64 MB of zeros.
constexpr uint64_t kUnpackedBytesFree = 64 << 20, kUnpackRatioMax = 200;

Status cannot_unpack(Bytes cause) {
  return corrupt(
      fmt::format("the compressed file is damaged, truncated or unsupported: {}", cause));
}

// Passes on what `read` puts into a buffer, until it returns 0 or less.
Status unpack(FunctionRef<uint64_t()> bytes_max, FunctionRef<int64_t(char*)> read,
              tools::ByteSink sink) {
  std::string piece(tools::kPieceBytes, '\0');
  uint64_t total = 0;
  for (int64_t bytes = 0; (bytes = read(piece.data())) > 0;) {
    total += static_cast<uint64_t>(bytes);
    if (total > std::max(kUnpackedBytesFree, bytes_max())) {
      return invalid(
          "a part of it unpacks to more than 64 MiB and 200 times its size: if you trust it, "
          "unpack it "
          "first");
    }
    if (Status s = sink({piece.data(), static_cast<size_t>(bytes)}); !s.ok()) return s;
  }
  return Status();
}

Status read_gzip(int fd, tools::ByteSink sink) {
  ::lseek(fd, 0, SEEK_SET);
  const std::unique_ptr<gzFile_s, decltype(&gzclose)> file(gzdopen(::dup(fd), "r"), gzclose);
  if (!file) return tools::file_error("cannot read the file");
  const auto read = [&](char* to) { return gzread(file.get(), to, tools::kPieceBytes); };
  const auto bytes_max = [&] {
    return kUnpackRatioMax * static_cast<uint64_t>(gzoffset(file.get()));
  };
  if (Status s = unpack(bytes_max, read, sink); !s.ok()) return s;
  int error = Z_OK;
  const Bytes message = gzerror(file.get(), &error);  // it begins with the descriptor
  return error == Z_OK ? Status() : cannot_unpack(message.substr(message.find(' ') + 1));
}

Status read_zip(zip_t* zip, uint64_t index, uint64_t bytes, tools::ByteSink sink) {
  const std::unique_ptr<zip_file_t, decltype(&zip_fclose)> file(zip_fopen_index(zip, index, 0),
                                                                zip_fclose);
  if (!file) return cannot_unpack(zip_strerror(zip));
  const auto read = [&](char* to) { return zip_fread(file.get(), to, tools::kPieceBytes); };
  zip_stat_t entry{};
  zip_stat_index(zip, index, 0, &entry);
  const auto bytes_max = [&] {
    return entry.size <= kUnpackRatioMax * std::min(bytes, entry.comp_size) ? entry.size : 0;
  };
  if (Status s = unpack(bytes_max, read, sink); !s.ok()) return s;
  const bool is_intact = zip_error_code_zip(zip_file_get_error(file.get())) == ZIP_ER_OK;
  return is_intact ? Status() : cannot_unpack(zip_file_strerror(file.get()));
}

}  // namespace

bool is_archive(Bytes head) {
  return head.starts_with(kGzipMagic) || head.starts_with(kZipMagic);
}

Result<std::vector<NamedFile>> open_archive(int fd, Bytes head) {
  const auto own = std::make_shared<sdk::Fd>(::fcntl(fd, F_DUPFD_CLOEXEC, 0));
  const auto bytes = static_cast<uint64_t>(::lseek(fd, 0, SEEK_END));
  if (head.starts_with(kGzipMagic))
    return std::vector<NamedFile>{
        {"", [=](tools::ByteSink sink) { return read_gzip(own->get(), sink); }}};
  zip_t* opened =
      zip_open(fmt::format("/proc/self/fd/{}", own->get()).c_str(), ZIP_RDONLY, nullptr);
  if (opened == nullptr) return cannot_unpack("it has no directory");
  const std::shared_ptr<zip_t> zip(opened, [own](zip_t* one) { zip_discard(one); });
  if (zip_get_num_entries(opened, 0) > kZipEntriesMax)
    return Status(Code::kUnsupported, "the zip file has too many entries: unpack it first");
  std::vector<NamedFile> files;
  while (const char* name = zip_get_name(opened, files.size(), ZIP_FL_ENC_RAW)) {
    files.push_back({name, [=, index = files.size()](tools::ByteSink sink) {
                       return read_zip(zip.get(), index, bytes, sink);
                     }});
  }
  return files;
}

}  // namespace kvstore::etcd
