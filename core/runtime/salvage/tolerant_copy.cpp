#include "runtime/salvage/tolerant_copy.hpp"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <span>
#include <vector>

#include <fcntl.h>
#include <unistd.h>

#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"

namespace kvstore::node::runtime {
namespace {

namespace fs = std::filesystem;

constexpr size_t kCopiedPieceBytes = 1 << 20, kDiskBlockBytes = 4096;

bool read_exactly(const sdk::Fd& file, uint64_t offset, std::span<char> out) {
  return std::cmp_equal(::pread(file.get(), out.data(), out.size(), static_cast<off_t>(offset)),
                        out.size());
}

Status copy_readable_blocks(const fs::path& from, const fs::path& to) {
  const sdk::Fd in(::open(from.c_str(), O_RDONLY | O_CLOEXEC));
  if (in.get() < 0) return io_error("cannot read", from);
  std::ofstream out(to, std::ios::binary);
  std::vector<char> piece;
  for (uint64_t at = 0, size = fs::file_size(from); at < size && out; at += piece.size()) {
    piece.resize(std::min<uint64_t>(kCopiedPieceBytes, size - at));
    const bool is_whole = read_exactly(in, at, piece);
    for (size_t begin = 0; !is_whole && begin < piece.size(); begin += kDiskBlockBytes) {
      const std::span block(&piece[begin], std::min(kDiskBlockBytes, piece.size() - begin));
      if (!read_exactly(in, at + begin, block)) std::ranges::fill(block, '\0');
    }
    out.write(piece.data(), static_cast<std::streamsize>(piece.size()));
  }
  return out.flush() ? Status() : io_error("cannot write", to);
}

Status copy_tree(const fs::path& from, const fs::path& to) {
  if (!fs::is_directory(from)) return copy_readable_blocks(from, to);
  fs::create_directories(to);
  for (const fs::directory_entry& entry : fs::directory_iterator(from)) {
    if (Status s = copy_tree(entry, to / entry.path().filename()); !s.ok()) return s;
  }
  return Status();
}

}  // namespace

Status copy_entries(const std::string& from, const std::string& to,
                    std::initializer_list<const char*> names) try {
  fs::create_directories(to);
  for (const char* name : names) {
    if (layout::lacks(from, name)) continue;
    if (Status s = copy_tree(layout::path(from, name), layout::path(to, name)); !s.ok()) return s;
  }
  return Status();
} catch (const fs::filesystem_error& error) {
  return {Code::kIo, error.what()};
}

}  // namespace kvstore::node::runtime
