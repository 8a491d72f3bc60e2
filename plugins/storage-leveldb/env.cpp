#include "env.hpp"

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <memory>
#include <optional>
#include <sstream>

#include <kvstore/sdk/file.hpp>

#include <fcntl.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

#include "background.hpp"
#include "files.hpp"
#include "torn_tail.hpp"

namespace kvstore::storage_leveldb {
namespace {

using leveldb::Slice;
using leveldb::Status;

// These files in the database directory record the name and synced size of the newest write-ahead
// file and of the newest MANIFEST.
constexpr const char* kWalRecord = "WAL";
constexpr const char* kTablesRecord = "TABLES";

bool is_wal(const std::string& name) {
  return name.ends_with(".log");
}

std::string leaf_of(const std::string& name) {
  return name.substr(name.find_last_of('/') + 1);
}

bool is_manifest(const std::string& name) {
  return leaf_of(name).rfind("MANIFEST-", 0) == 0;
}

std::string parent_of(const std::string& name) {
  return name.substr(0, name.find_last_of('/'));
}

// Converts exceptions to a Status.  LevelDB is built without exceptions, so none may reach it.
template <typename Fn>
Status guarded_status(Fn&& fn) {
  try {
    fn();
    return Status::OK();
  } catch (const sdk::Error& e) {
    return e.code() == KVS_E_CORRUPT ? Status::Corruption(e.what()) : Status::IOError(e.what());
  } catch (const std::exception& e) {
    return Status::IOError(e.what());
  }
}

Status sync_parent_dir(const std::string& name) {
  return guarded_status([&] { sdk::sync_dir(parent_of(name)); });
}

// Formats a record such as "000003.log 00000000000000004711".  The size has a fixed width, so that
// the record can be overwritten in place.
std::string record_text(const std::string& name, uint64_t bytes) {
  const std::string digits = std::to_string(bytes);
  return leaf_of(name) + " " + std::string(20 - digits.size(), '0') + digits + "\n";
}

struct SyncedFile {
  std::string name;
  std::optional<uint64_t> bytes;  // older versions did not record it for write-ahead files
};

// Returns nullopt if the record does not exist.
std::optional<SyncedFile> read_record(const std::string& dir, const char* record) {
  const std::optional<std::string> text = sdk::read_file(dir + "/" + record);
  if (!text.has_value()) return std::nullopt;
  std::istringstream fields(*text);
  SyncedFile out;
  if (!(fields >> out.name)) throw sdk::Error(KVS_E_CORRUPT, dir + "/" + record + " is damaged");
  uint64_t bytes = 0;
  if (fields >> bytes) out.bytes = bytes;
  return out;
}

// Records the synced size of a write-ahead file.  Updates are not synced, because that would double
// the cost of each write.  After a power failure the size may be an older one, which is still a
// valid lower bound.
class WalRecord {
 public:
  // Makes the file's name and the record durable.
  WalRecord(const std::string& name, const std::atomic<bool>* waits) : name_(name) {
    const std::string dir = parent_of(name);
    sdk::sync_dir(dir);
    sdk::write_file_durably(dir, kWalRecord, record_text(name, 0), waits);
    fd_ = sdk::Fd::open(dir + "/" + kWalRecord, O_WRONLY);
  }
  // If the disk is full, the previous size is kept.
  Status set_synced(uint64_t bytes) {
    const std::string text = record_text(name_, bytes);
    const ssize_t n = ::pwrite(fd_.get(), text.data(), text.size(), 0);
    if (n >= 0 || sdk::is_out_of_space(errno)) return Status::OK();
    return Status::IOError(name_ + ": cannot record its size", std::strerror(errno));
  }

 private:
  const std::string name_;
  sdk::Fd fd_;
};

// A write-ahead file that is synced before it is closed.  After a failure, all operations fail.
class WalFile : public leveldb::WritableFile {
 public:
  WalFile(leveldb::WritableFile* target, WalRecord record, WalLatch* latch,
          const std::atomic<bool>* skips)
      : target_(target), record_(std::move(record)), latch_(latch), skips_(skips) {}
  // When LevelDB switches files, it destroys this object before it writes to the new file.
  ~WalFile() override {
    if (!closed_) Close();
  }

  Status Append(const Slice& data) override {
    if (*skips_) return latch_->status();
    bytes_ += data.size();
    return guarded([&] { return target_->Append(data); });
  }
  Status Flush() override {
    return guarded([&] { return target_->Flush(); });
  }
  Status Sync() override {
    return guarded([&] {
      Status status = target_->Sync();
      return status.ok() ? record_.set_synced(bytes_) : status;
    });
  }
  Status Close() override {
    closed_ = true;
    Status status = Sync();
    Status close_status = target_->Close();
    return status.ok() ? latch_->note(close_status) : status;
  }

 private:
  template <typename Fn>
  Status guarded(Fn&& fn) {
    Status latched = latch_->status();
    return latched.ok() ? latch_->note(fn()) : latched;
  }

  std::unique_ptr<leveldb::WritableFile> target_;
  WalRecord record_;
  WalLatch* latch_;
  const std::atomic<bool>* skips_;
  uint64_t bytes_ = 0;
  bool closed_ = false;
};

// A MANIFEST file that records its synced size, so that a truncation can be detected.
class ManifestFile : public leveldb::WritableFile {
 public:
  ManifestFile(leveldb::WritableFile* target, std::string name, const std::atomic<bool>* waits)
      : target_(target), name_(std::move(name)), waits_(waits) {}

  Status Append(const Slice& data) override {
    // A record can reach the disk before Sync(), so the tables that it lists need durable names
    // now.
    Status status = bytes_ == synced_bytes_ ? sync_parent_dir(name_) : Status::OK();
    if (status.ok()) status = target_->Append(data);
    if (status.ok()) bytes_ += data.size();
    return status;
  }
  Status Flush() override { return target_->Flush(); }
  Status Close() override { return target_->Close(); }
  Status Sync() override {
    Status status = target_->Sync();
    if (!status.ok()) return status;
    synced_bytes_ = bytes_;
    return guarded_status([&] {
      sdk::write_file_durably(parent_of(name_), kTablesRecord, record_text(name_, bytes_), waits_);
    });
  }

 private:
  std::unique_ptr<leveldb::WritableFile> target_;
  const std::string name_;
  const std::atomic<bool>* waits_;
  uint64_t bytes_ = 0;
  uint64_t synced_bytes_ = 0;
};

void require_file(const std::string& what, const std::string& path) {
  if (::access(path.c_str(), F_OK) == 0) return;
  if (errno != ENOENT) throw sdk::system_error("access", path, errno);
  throw sdk::Error(KVS_E_CORRUPT, what + " " + path + " is missing");
}

// Only the newest file can have a torn tail.  Older files were synced before it was created.
void prepare_wals(const std::string& dir) {
  const std::optional<SyncedFile> synced = read_record(dir, kWalRecord);
  if (!synced.has_value()) return;
  const std::string path = dir + "/" + synced->name;
  require_file("the write-ahead file", path);
  if (!synced->bytes) return;
  truncate_torn_tail(path, *synced->bytes);
  for (const auto& file : std::filesystem::directory_iterator(dir)) {
    if (is_wal(file.path()) && leaf_of(file.path()) != synced->name) check_intact(file.path());
  }
}

// A record for a MANIFEST other than the current one is ignored: a crash preceded the switch.
void prepare_manifest(const std::string& dir) {
  const std::optional<SyncedFile> synced = read_record(dir, kTablesRecord);
  const std::optional<std::string> current = sdk::read_file(dir + "/CURRENT");
  if (!synced.has_value() || current != synced->name + "\n") return;
  const std::string path = dir + "/" + synced->name;
  require_file("the manifest", path);
  if (synced->bytes) truncate_torn_tail(path, *synced->bytes);
}

}  // namespace

Status WalLatch::status() const {
  std::lock_guard lock(mutex_);
  return failure_;
}

Status WalLatch::note(const Status& status) {
  if (status.ok()) return status;
  std::lock_guard lock(mutex_);
  if (failure_.ok()) failure_ = status;
  return failure_;
}

SafeEnv::SafeEnv(bool lowers_priority) : leveldb::EnvWrapper(leveldb::Env::Default()) {
  background_ = std::jthread([this, lowers_priority](const std::stop_token& stop) {
    pthread_setname_np(pthread_self(), "leveldb-compact");
    if (lowers_priority) lower_priority();
    run_background(stop);
  });
}

Status SafeEnv::NewWritableFile(const std::string& name, leveldb::WritableFile** result) {
  *result = nullptr;
  if (is_manifest(name)) {
    leveldb::WritableFile* file = nullptr;
    Status status = open_writer(name, &waits_, &file);
    if (status.ok()) *result = new ManifestFile(file, name, &waits_);
    std::lock_guard lock(mutex_);
    current_manifest_ = name;
    return status;
  }
  if (!is_wal(name)) return open_writer(name, &waits_, result);
  Status latched = latch_.status();
  if (!latched.ok()) return latched;
  // Only the newest file may lose its tail in a power failure; see prepare_wals().
  Status status = sync_current_wal();
  leveldb::WritableFile* file = nullptr;
  if (status.ok()) status = open_writer(name, &waits_, &file);
  if (!status.ok()) return status;
  std::unique_ptr<leveldb::WritableFile> target(file);
  status = latch_.note(guarded_status([&] {
    WalRecord record(name, &waits_);
    *result = new WalFile(target.release(), std::move(record), &latch_, &skips_wal_);
  }));
  if (!status.ok()) return status;
  std::lock_guard lock(mutex_);
  current_wal_ = name;
  return status;
}

Status SafeEnv::NewRandomAccessFile(const std::string& name, leveldb::RandomAccessFile** result) {
  return open_reader(name, result);
}

Status SafeEnv::NewSequentialFile(const std::string& name, leveldb::SequentialFile** result) {
  return open_reader(name, result);
}

// LevelDB would take any error for a missing database.  If in doubt, let it try to read the file.
bool SafeEnv::FileExists(const std::string& name) {
  return ::access(name.c_str(), F_OK) == 0 || errno != ENOENT;
}

Status SafeEnv::prepare_files(const std::string& dir) {
  return guarded_status([&] {
    prepare_wals(dir);
    prepare_manifest(dir);
  });
}

bool SafeEnv::has_whole_manifest(const std::string& dir) {
  const auto check = [&] {
    const std::string current = sdk::read_file(dir + "/CURRENT").value_or("");
    if (!is_manifest(current) || !current.ends_with('\n')) throw sdk::Error(KVS_E_CORRUPT, current);
    sdk::require_file(dir + "/" + current.substr(0, current.size() - 1));
    prepare_manifest(dir);
  };
  return guarded_status(check).ok();
}

void SafeEnv::check_synced_files(const std::string& dir) {
  // LevelDB begins a new MANIFEST only when it opens a database.
  const std::optional<SyncedFile> manifest = read_record(dir, kTablesRecord);
  if (manifest && sdk::read_file(dir + "/CURRENT") != manifest->name + "\n")
    throw sdk::Error(KVS_E_CORRUPT, dir + "/CURRENT does not name " + manifest->name);
  for (const char* record : {kWalRecord, kTablesRecord}) {
    const std::optional<SyncedFile> before = read_record(dir, record);
    if (!before) continue;
    const std::string path = dir + "/" + before->name;
    const bool exists = std::filesystem::exists(path);
    // A file is removed only after the record has named its successor.
    const std::optional<SyncedFile> after = read_record(dir, record);
    if (!after || after->name != before->name) continue;
    if (!exists) throw sdk::Error(KVS_E_CORRUPT, path + " is missing");
    // A read that overlaps an update can mix the digits of two sizes.
    check_prefix(path, std::min(before->bytes, after->bytes).value_or(0));
  }
}

// A file is removed only after its successor was created, which takes the mutex.
void SafeEnv::check_current_files() {
  std::lock_guard lock(mutex_);
  for (const std::string& path :
       {current_wal_, current_manifest_, parent_of(current_wal_) + "/CURRENT"})
    sdk::require_file(path);
}

Status SafeEnv::RenameFile(const std::string& from, const std::string& to) {
  Status status = target()->RenameFile(from, to);
  return status.ok() ? sync_parent_dir(to) : status;
}

// If CURRENT was switched to a new MANIFEST but the sync failed, LevelDB removes the new MANIFEST.
// Prevent that: after a crash, CURRENT may name either the old or the new one.
Status SafeEnv::RemoveFile(const std::string& name) {
  if (is_manifest(name)) {
    std::optional<std::string> current;
    Status status = guarded_status([&] { current = sdk::read_file(parent_of(name) + "/CURRENT"); });
    if (!status.ok()) return status;
    if (current == leaf_of(name) + "\n") return Status::IOError(name, "in use by CURRENT");
  }
  return target()->RemoveFile(name);
}

Status SafeEnv::sync_current_wal() {
  std::string name;
  {
    std::lock_guard lock(mutex_);
    name = current_wal_;
  }
  if (name.empty()) return Status::OK();
  const sdk::Fd fd(::open(name.c_str(), O_RDONLY | O_CLOEXEC));
  // LevelDB has switched files and removed this one, so its content is in synced tables.
  if (fd.get() < 0 && errno == ENOENT) return Status::OK();
  if (fd.get() >= 0 && ::fdatasync(fd.get()) == 0) return Status::OK();
  return latch_.note(Status::IOError(name, std::strerror(errno)));
}

void SafeEnv::Schedule(void (*function)(void*), void* arg) {
  std::lock_guard lock(mutex_);
  tasks_.emplace_back(function, arg);
  ready_.notify_one();
}

void SafeEnv::wait_until_idle() {
  std::unique_lock lock(mutex_);
  idle_.wait(lock, [this] { return tasks_.empty(); });
}

void SafeEnv::run_background(const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  while (ready_.wait(lock, stop, [this] { return !tasks_.empty(); })) {
    auto [function, arg] = tasks_.front();
    lock.unlock();
    function(arg);
    lock.lock();
    tasks_.pop_front();
    if (tasks_.empty()) idle_.notify_all();
  }
}

}  // namespace kvstore::storage_leveldb
