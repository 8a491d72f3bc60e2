#include "common/scratch_file.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <memory>
#include <system_error>

#include <fcntl.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.hpp"
#include "base/codec.hpp"
#include "common/process.hpp"

namespace kvstore::tools {

Status file_error(const std::string& name) {
  const int error = errno;
  const Code code = error == ENOENT                      ? Code::kNotFound
                    : error == ENOSPC || error == EDQUOT ? Code::kNoSpace
                                                         : Code::kIo;
  return {code, name + ": " + std::generic_category().message(error)};
}

Status write_all(int fd, const std::string& name, Bytes bytes) {
  while (!bytes.empty()) {
    const ssize_t count = ::write(fd, bytes.data(), bytes.size());
    if (count < 0 && errno != EINTR) return file_error(name);
    if (count > 0) bytes.remove_prefix(static_cast<size_t>(count));
  }
  return Status();
}

Status read_all(int fd, const std::string& name, ByteSink sink) {
  std::string piece(kPieceBytes, '\0');
  for (off_t offset = 0;;) {
    const ssize_t count = ::pread(fd, piece.data(), piece.size(), offset);
    if (count < 0) return file_error(name);
    if (count == 0) return Status();
    if (Status s = sink({piece.data(), static_cast<size_t>(count)}); !s.ok()) return s;
    offset += count;
  }
}

Result<std::string> read_head(size_t bytes_max, FunctionRef<Status(ByteSink)> source) {
  std::string head;
  const Status read = source([&](Bytes piece) {
    head += piece.substr(0, bytes_max - head.size());
    return head.size() < bytes_max ? Status() : Status(Code::kEnd);
  });
  if (!read.ok() && read.code() != Code::kEnd) return read;
  return head;
}

Result<ScratchFile> ScratchFile::create() {
  const std::string folder = temporary_folder();
  std::string name = "temporary file in " + folder + " (TMPDIR)";
  std::string path = folder + "/kvstore-backup.XXXXXX";
  sdk::Fd fd(::mkostemp(path.data(), O_CLOEXEC | O_APPEND));
  if (fd.get() < 0 || ::unlink(path.c_str()) != 0) return file_error(name);
  return ScratchFile(std::move(fd), std::move(name));
}

Result<ScratchFile> ScratchFile::create_encrypted() {
  Result<ScratchFile> file = create();
  unsigned char key[32];
  KVS_ASSERT(RAND_bytes(key, sizeof key) == 1);
  if (file) file->key_ = as_bytes(key, sizeof key);
  return file;
}

Result<ScratchFile> ScratchFile::create_in_memory() {
  std::string name = "temporary file in memory";
  sdk::Fd fd(::memfd_create("kvstore", MFD_CLOEXEC));
  if (fd.get() < 0 || ::fcntl(fd.get(), F_SETFL, O_APPEND) != 0) return file_error(name);
  return ScratchFile(std::move(fd), std::move(name));
}

// The counter mode needs no blocks, so a read can begin anywhere.
void ScratchFile::apply_key(uint64_t offset, char* data, size_t bytes) const {
  constexpr uint64_t kBlockBytes = 16;
  const auto raw = [](const std::string& text) {
    return reinterpret_cast<const uint8_t*>(text.data());
  };
  const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> cipher(EVP_CIPHER_CTX_new(),
                                                                               EVP_CIPHER_CTX_free);
  const auto apply = [&](void* piece, uint64_t size) {
    int done = 0;
    auto* const at = static_cast<uint8_t*>(piece);
    KVS_ASSERT(EVP_EncryptUpdate(cipher.get(), at, &done, at, static_cast<int>(size)) == 1);
  };
  for (const uint64_t end = offset + bytes; offset < end;) {
    const auto next = nonces_.upper_bound(offset);
    const uint64_t size =
        std::min({end, offset + kPieceBytes, next == nonces_.end() ? end : next->first}) - offset;
    std::string counter;
    append_be64(&counter, std::prev(next)->second);
    append_be64(&counter, offset / kBlockBytes);
    KVS_ASSERT(EVP_EncryptInit(cipher.get(), EVP_aes_256_ctr(), raw(key_), raw(counter)) == 1);
    char skipped[kBlockBytes] = {};
    apply(skipped, offset % kBlockBytes);
    apply(data, size);
    data += size;
    offset += size;
  }
}

Status ScratchFile::append(Bytes bytes) {
  const uint64_t offset = std::exchange(bytes_, bytes_ + bytes.size());
  if (key_.empty()) return write_all(fd(), name_, bytes);
  std::string encrypted(bytes);
  apply_key(offset, encrypted.data(), encrypted.size());
  return write_all(fd(), name_, encrypted);
}

Status ScratchFile::truncate(uint64_t bytes) {
  bytes_ = bytes;
  const uint64_t nonce = nonces_.rbegin()->second + 1;
  nonces_.erase(nonces_.lower_bound(bytes), nonces_.end());
  nonces_[bytes] = nonce;
  return ::ftruncate(fd(), static_cast<off_t>(bytes)) == 0 ? Status() : file_error(name_);
}

bool ScratchFile::read(uint64_t offset, void* buffer, size_t bytes) const {
  if (::pread(fd(), buffer, bytes, static_cast<off_t>(offset)) != static_cast<ssize_t>(bytes))
    return false;
  if (!key_.empty()) apply_key(offset, static_cast<char*>(buffer), bytes);
  return true;
}

bool ScratchFile::matches(uint64_t offset, Bytes bytes) const {
  std::string own(bytes.size(), '\0');
  return read(offset, own.data(), own.size()) && own == bytes;
}

}  // namespace kvstore::tools
