// An append-only file of records with a commit record, written with a choice of system calls.
//
// The first sector holds the length of the committed part.  Records have no checksum, so the file
// depends on the order of its writes.  Without a fault, it is safe after any crash.
#pragma once

#include <cstdio>
#include <cstring>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/sdk/file.hpp>

#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>

#include "wrapper.hpp"

namespace kvstore::sabotage {

// Writes and syncs one file.  `method` is pwrite, dsync, writev, stdio or mmap.
class Output {
 public:
  Output(const std::string& path, std::string_view method, int flags)
      : path_(path),
        method_(method),
        fd_(sdk::Fd::open(path, O_RDWR | flags | (method == "dsync" ? O_DSYNC : 0))) {
    if (method_ == "stdio") check((stream_ = std::fopen(path.c_str(), "r+e")) != nullptr);
    if (method_ != "mmap") return;
    void* map = ::mmap(nullptr, kMapBytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd_.get(), 0);
    check(map != MAP_FAILED);
    map_ = static_cast<char*>(map);
  }
  Output(const Output&) = delete;
  Output& operator=(const Output&) = delete;
  ~Output() {
    if (stream_ != nullptr) std::fclose(stream_);
    if (map_ != nullptr) ::munmap(map_, kMapBytes);
  }

  void write(uint64_t offset, std::string bytes) {
    const auto at = static_cast<off_t>(offset);
    const auto size = static_cast<ssize_t>(bytes.size());
    if (method_ == "stdio") {
      check(::fseeko(stream_, at, SEEK_SET) == 0 &&
            std::fwrite(bytes.data(), bytes.size(), 1, stream_) == 1 && std::fflush(stream_) == 0);
    } else if (method_ == "mmap") {
      if (offset + bytes.size() > kMapBytes) throw sdk::system_error("write", path_, ENOSPC);
      if (::lseek(fd_.get(), 0, SEEK_END) < at + size)
        check(::ftruncate(fd_.get(), at + size) == 0);
      std::memcpy(map_ + at, bytes.data(), bytes.size());
    } else if (method_ == "pwrite") {
      check(::pwrite(fd_.get(), bytes.data(), bytes.size(), at) == size);
    } else {
      const iovec parts[] = {{bytes.data(), 1}, {bytes.data() + 1, bytes.size() - 1}};
      check(::lseek(fd_.get(), at, SEEK_SET) == at && ::writev(fd_.get(), parts, 2) == size);
    }
  }

  // Makes the writes of this object durable.
  void sync() {
    if (method_ == "mmap") {
      check(::msync(map_, kMapBytes, is("msync-async") ? MS_ASYNC : MS_SYNC) == 0);
    } else if (is("raw-system-call-sync")) {
      check(::syscall(SYS_fdatasync, fd_.get()) == 0);
    } else if (method_ != "dsync") {
      check(::fdatasync(fd_.get()) == 0);
    }
  }

 private:
  static constexpr size_t kMapBytes = 1u << 30;

  void check(bool ok) const {
    if (!ok) throw sdk::system_error("write", path_, errno);
  }

  const std::string path_;
  const std::string_view method_;
  const sdk::Fd fd_;
  FILE* stream_ = nullptr;
  char* map_ = nullptr;
};

inline std::string encode(uint64_t number) {
  return {reinterpret_cast<const char*>(&number), sizeof number};
}
inline std::string encode(std::string_view bytes) {
  return encode(bytes.size()).append(bytes);
}

// The inverse of encode().
struct Decoder {
  std::string_view take(uint64_t n) {
    if (n > rest.size()) throw sdk::Error(KVS_E_CORRUPT, "the journal is damaged");
    return std::exchange(rest, rest.substr(n)).substr(0, n);
  }
  uint64_t number() {
    uint64_t n = 0;
    std::memcpy(&n, take(sizeof n).data(), sizeof n);
    return n;
  }
  std::string_view bytes() { return take(number()); }

  std::string_view rest;
};

class Journal {
 public:
  Journal(const std::string& dir, std::string method) : dir_(dir), method_(std::move(method)) {}
  ~Journal() {
    sdk::guard(nullptr, [&] { commit(); });
  }

  // Opens an existing file and returns its records.
  std::string open() {
    const std::string path = dir_ + "/journal";
    if (!std::filesystem::exists(path)) throw sdk::Error(KVS_E_NOT_FOUND, path + " is missing");
    std::string content(std::filesystem::file_size(path), '\0');
    if (::read(sdk::Fd::open(path, O_RDONLY).get(), content.data(), content.size()) < 0) {
      throw sdk::system_error("read", path, errno);
    }
    Decoder in{content};
    const uint64_t length = Decoder{in.take(kHeaderBytes)}.number();
    const std::string_view records = in.take(length);
    if (is("crashes-on-a-torn-tail") && !in.rest.empty()) std::abort();
    committed_ = length_ = length;
    const bool rewrites = is("recovery-rewrites-in-place");
    out_.emplace(path, method_, rewrites ? O_TRUNC : 0);
    if (rewrites) out_->write(0, content);
    if (!is("open-does-not-sync")) {
      // A killed process may have left the commit record or the name only in the page cache.
      if (!is("open-does-not-rewrite")) Output(path, "pwrite", 0).write(0, encode(length));
      sdk::sync_file(path);
      sdk::sync_dir(dir_);
    }
    return std::string(records);
  }

  void append(const std::string& records) {
    if (records.empty()) return;
    out_->write(kHeaderBytes + length_, records);
    length_ += records.size();
  }

  void commit() {
    if (committed_ == length_) return;
    const uint64_t length = committed_ = length_;
    if (!is("no-barrier-before-commit-record")) out_->sync();
    out_->write(0, encode(length));
    out_->sync();
  }

  // Replaces all records atomically and durably.
  void replace(const std::string& records) {
    const bool is_new = !out_.has_value();
    const std::string path = dir_ + "/journal";
    committed_ = length_ = records.size();
    out_.emplace(path + ".new", method_, O_CREAT | O_TRUNC);
    std::string header = encode(length_);
    header.resize(kHeaderBytes);
    out_->write(0, header + records);
    if (is_new || !is("rename-without-file-sync")) out_->sync();
    sdk::rename_when_space(path + ".new", path);
    if (is(is_new ? "create-not-durable" : "rename-without-directory-sync")) return;
    if (is("file-sync-instead-of-directory-sync")) {
      if (::fsync(sdk::Fd::open(path, O_RDONLY).get()) == 0) return;
    }
    sdk::sync_dir(dir_);
  }

 private:
  static constexpr uint64_t kHeaderBytes = 512;

  const std::string dir_;
  const std::string method_;
  std::optional<Output> out_;
  uint64_t length_ = 0;     // of all records
  uint64_t committed_ = 0;  // the length in the commit record
};

}  // namespace kvstore::sabotage
