#include "files.hpp"

#include <cerrno>
#include <cstring>
#include <memory>
#include <string_view>
#include <utility>

#include <kvstore/sdk/file.hpp>

#include <fcntl.h>
#include <unistd.h>

namespace kvstore::storage_leveldb {
namespace {

using leveldb::Slice;
using leveldb::Status;

constexpr size_t kBufferBytes = 64u << 10;
// Writeback is started after this many bytes.  Syncing a whole table at once would delay Raft log
// writes on the same disk by roughly 100 ms.
constexpr off_t kWritebackBytes = 256u << 10;

Status error_of(const std::string& name, int sys_errno) {
  const char* why = std::strerror(sys_errno);
  return sys_errno == ENOENT ? Status::NotFound(name, why) : Status::IOError(name, why);
}

class Reader : public leveldb::RandomAccessFile {
 public:
  Reader(std::string name, sdk::Fd fd) : name_(std::move(name)), fd_(std::move(fd)) {}

  Status Read(uint64_t offset, size_t n, Slice* result, char* scratch) const override {
    size_t size = 0;
    while (size < n) {
      const auto at = static_cast<off_t>(offset + size);
      const ssize_t got = ::pread(fd_.get(), scratch + size, n - size, at);
      if (got < 0 && errno == EINTR) continue;
      if (got < 0 && !sdk::is_data_loss(errno)) return error_of(name_, errno);
      if (got < 0) {
        // Written data that cannot be read any more is damage, not a transient failure.
        return Status::Corruption(name_ + ": cannot read at offset " + std::to_string(offset),
                                  std::strerror(errno));
      }
      if (got == 0) break;  // LevelDB reports the truncated block
      size += static_cast<size_t>(got);
    }
    *result = Slice(scratch, size);
    return Status::OK();
  }

 private:
  const std::string name_;
  const sdk::Fd fd_;
};

class SequentialReader : public leveldb::SequentialFile {
 public:
  explicit SequentialReader(leveldb::RandomAccessFile* file) : file_(file) {}

  Status Read(size_t n, Slice* result, char* scratch) override {
    Status status = file_->Read(offset_, n, result, scratch);
    if (status.ok()) offset_ += result->size();
    return status;
  }
  Status Skip(uint64_t n) override {
    offset_ += n;
    return Status::OK();
  }

 private:
  const std::unique_ptr<leveldb::RandomAccessFile> file_;
  uint64_t offset_ = 0;
};

class Writer : public leveldb::WritableFile {
 public:
  Writer(std::string name, sdk::Fd fd, const std::atomic<bool>* waits)
      : name_(std::move(name)), fd_(std::move(fd)), waits_(waits) {}
  ~Writer() override { write_buffer(); }

  Status Append(const Slice& data) override {
    buffer_.append(data.data(), data.size());
    return buffer_.size() < kBufferBytes ? Status::OK() : write_buffer();
  }
  // LevelDB flushes a table after every block, but reads it only after closing it.
  Status Flush() override { return name_.ends_with(".ldb") ? Status::OK() : write_buffer(); }
  Status Sync() override {
    Status status = write_buffer();
    if (status.ok() && ::fdatasync(fd_.get()) != 0) status = error_of(name_, errno);
    return status;
  }
  Status Close() override {
    Status status = write_buffer();
    fd_ = sdk::Fd();
    return status;
  }

 private:
  Status write_buffer() {
    Status status = write(buffer_);
    buffer_.clear();
    return status;
  }

  Status write(std::string_view data) {
    sdk::SpaceWait space(name_, waits_);
    while (!data.empty()) {
      const ssize_t n = ::write(fd_.get(), data.data(), data.size());
      const int error = n < 0 ? errno : 0;
      if (n > 0) {
        data.remove_prefix(static_cast<size_t>(n));
        written_ += n;
        Status begun = begin_writeback();
        if (!begun.ok()) return begun;
      }
      if (error == 0 || error == EINTR) continue;
      if (space.again_after(error, data.size())) continue;
      return error_of(name_, error);
    }
    return Status::OK();
  }

  // Only EIO indicates lost data.  Sync() reports any other error that matters.
  Status begin_writeback() {
    if (written_ - writeback_end_ < kWritebackBytes) return Status::OK();
    const int result = ::sync_file_range(fd_.get(), writeback_end_, written_ - writeback_end_,
                                         SYNC_FILE_RANGE_WRITE);
    writeback_end_ = written_;
    return result != 0 && errno == EIO ? error_of(name_, EIO) : Status::OK();
  }

  const std::string name_;
  sdk::Fd fd_;
  const std::atomic<bool>* waits_;
  std::string buffer_;
  off_t written_ = 0;
  off_t writeback_end_ = 0;  // bytes for which writeback has been started
};

}  // namespace

Status open_reader(const std::string& name, leveldb::RandomAccessFile** result) {
  *result = nullptr;
  const int fd = ::open(name.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return error_of(name, errno);
  *result = new Reader(name, sdk::Fd(fd));
  return Status::OK();
}

Status open_reader(const std::string& name, leveldb::SequentialFile** result) {
  leveldb::RandomAccessFile* file = nullptr;
  Status status = open_reader(name, &file);
  *result = status.ok() ? new SequentialReader(file) : nullptr;
  return status;
}

Status open_writer(const std::string& name, const std::atomic<bool>* waits,
                   leveldb::WritableFile** result) {
  *result = nullptr;
  const int fd = sdk::open_when_space(name, O_WRONLY | O_CREAT | O_TRUNC, 0644, waits);
  if (fd < 0) return error_of(name, errno);
  *result = new Writer(name, sdk::Fd(fd), waits);
  return Status::OK();
}

}  // namespace kvstore::storage_leveldb
