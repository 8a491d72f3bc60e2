#include "interpose.hpp"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdarg>
#include <filesystem>
#include <fstream>
#include <map>
#include <mutex>
#include <random>
#include <set>
#include <sstream>
#include <thread>

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace kvstore::check::interpose {
namespace {

namespace fs = std::filesystem;

std::atomic<uint64_t> syncs{0};
std::atomic<bool> disk_is_full{false};
std::atomic<bool> watching{false};  // a Fault or a Recorder exists

// Guards everything below and serialises the intercepted calls.
std::recursive_mutex& mutex() {
  static std::recursive_mutex m;
  return m;
}
thread_local bool inside = false;  // this thread is running the suite's own I/O
thread_local uint64_t read_by_thread = 0;

struct FaultPlan {
  std::string dir;
  Kind kind = Kind::kSync;
  uint64_t countdown = 0;
  int sys_errno = 0;
  bool sticky = false;
  uint64_t hits = 0;
  std::thread::id owner = std::this_thread::get_id();
  bool is_file = fs::is_regular_file(dir);
};
FaultPlan* fault = nullptr;

constexpr size_t kPageBytes = 4096;

struct Recording {
  std::string dir;
  Recorder::Found found = Recorder::Found::kUnsynced;
  std::map<ino_t, std::string> durable;
  std::map<ino_t, std::set<size_t>> written;  // page numbers
  std::function<void()> hook;
};
Recording* recording = nullptr;

bool below(const std::string& path, const std::string& dir) {
  return path.size() > dir.size() && path.compare(0, dir.size(), dir) == 0 &&
         path[dir.size()] == '/';
}

std::string path_of(int fd) {
  char path[4096];
  const std::string link = "/proc/self/fd/" + std::to_string(fd);
  const ssize_t n = ::readlink(link.c_str(), path, sizeof path);
  return n > 0 ? std::string(path, static_cast<size_t>(n)) : std::string();
}

std::string content_of(const std::string& path) {
  std::ifstream in(path, std::ios::binary);
  std::ostringstream out;
  out << in.rdbuf();
  return out.str();
}

void write_content(const fs::path& path, const std::string& content) {
  std::ofstream(path, std::ios::binary)
      .write(content.data(), static_cast<std::streamsize>(content.size()));
}

void run_hook(const std::string& path) {
  if (recording == nullptr || !recording->hook || !below(path, recording->dir)) return;
  inside = true;
  recording->hook();
  inside = false;
}

// The error to return instead of doing the call, or 0.
int injected(Kind kind, const std::string& path) {
  if (fault == nullptr) return 0;
  const bool in_background = kind == Kind::kWrite && std::this_thread::get_id() != fault->owner;
  if (fault->kind == Kind::kBackgroundWrite ? !in_background : fault->kind != kind) return 0;
  if (fault->is_file ? path != fault->dir : !below(path, fault->dir)) return 0;
  if (fault->countdown > 1) {
    --fault->countdown;
    return 0;
  }
  if (fault->countdown == 0 && !fault->sticky) return 0;
  fault->countdown = 0;
  ++fault->hits;
  return fault->sys_errno;
}

void record_sync(int fd, const std::string& path) {
  if (recording == nullptr || !below(path, recording->dir)) return;
  struct stat s {};
  if (::fstat(fd, &s) != 0 || !S_ISREG(s.st_mode)) return;
  inside = true;
  std::string content = content_of(path);
  std::string& durable = recording->durable[s.st_ino];
  if (recording->found == Recorder::Found::kUnsynced) {
    durable = std::move(content);
  } else {
    durable.resize(content.size());
    for (const size_t page : recording->written[s.st_ino]) {
      const size_t begin = page * kPageBytes;
      if (begin < content.size()) durable.replace(begin, kPageBytes, content, begin, kPageBytes);
    }
  }
  inside = false;
}

void record_write(int fd, const std::string& path, size_t begin, size_t size) {
  if (recording == nullptr || size == 0 || !below(path, recording->dir)) return;
  struct stat s {};
  if (::fstat(fd, &s) != 0) return;
  std::set<size_t>& written = recording->written[s.st_ino];
  for (size_t page = begin / kPageBytes; page <= (begin + size - 1) / kPageBytes; ++page)
    written.insert(page);
}

// A write through a descriptor with O_DSYNC.
void record_durable(int fd, const std::string& path, size_t begin, const void* data, size_t size) {
  struct stat s {};
  if (recording == nullptr || !below(path, recording->dir) || ::fstat(fd, &s) != 0) return;
  std::string& durable = recording->durable[s.st_ino];
  durable.resize(std::max(durable.size(), begin + size));
  durable.replace(begin, size, static_cast<const char*>(data), size);
}

void forget(int dirfd, const char* path) {
  struct stat s {};
  if (recording != nullptr && ::fstatat(dirfd, path, &s, AT_SYMLINK_NOFOLLOW) == 0) {
    recording->durable.erase(s.st_ino);
    recording->written.erase(s.st_ino);
  }
}

bool active() {
  return watching.load(std::memory_order_acquire) && !inside;
}

long do_sync(long number, int fd) {
  syncs.fetch_add(1, std::memory_order_relaxed);
  if (!active()) return syscall(number, fd);
  std::lock_guard lock(mutex());
  const std::string path = path_of(fd);
  run_hook(path);
  if (int e = injected(Kind::kSync, path); e != 0) {
    errno = e;
    return -1;
  }
  const long result = syscall(number, fd);
  if (result == 0) record_sync(fd, path);
  return result;
}

// `at` is the file offset, or negative for the descriptor's current position.
template <typename Call>
auto do_write(int fd, off64_t at, Call&& call) -> decltype(call()) {
  if (!active()) return call();
  std::lock_guard lock(mutex());
  const std::string path = path_of(fd);
  run_hook(path);
  if (int e = injected(Kind::kWrite, path); e != 0) {
    errno = e;
    return -1;
  }
  const auto result = call();
  if (result > 0) {
    const off64_t begin = at < 0 ? ::lseek64(fd, 0, SEEK_CUR) - result : at;
    record_write(fd, path, static_cast<size_t>(begin), static_cast<size_t>(result));
  }
  return result;
}

ssize_t do_pwrite(int fd, const void* data, size_t n, off64_t at) {
  const bool is_synchronous = (::fcntl(fd, F_GETFL) & O_DSYNC) != 0;
  if (is_synchronous) syncs.fetch_add(1, std::memory_order_relaxed);
  return do_write(fd, at, [&]() -> ssize_t {
    const ssize_t written = syscall(SYS_pwrite64, fd, data, n, at);
    if (written <= 0 || !is_synchronous || !active()) return written;
    const std::string path = path_of(fd);
    if (int e = injected(Kind::kSync, path); e != 0) {
      errno = e;
      return -1;
    }
    record_durable(fd, path, static_cast<size_t>(at), data, static_cast<size_t>(written));
    return written;
  });
}

template <typename Call>
ssize_t do_read(int fd, Call&& system_call) {
  const auto call = [&] {
    const ssize_t n = system_call();
    if (n > 0) read_by_thread += static_cast<uint64_t>(n);
    return n;
  };
  if (!active()) return call();
  std::lock_guard lock(mutex());
  if (int e = injected(Kind::kRead, path_of(fd)); e != 0) {
    errno = e;
    return -1;
  }
  return call();
}

template <typename Call>
auto do_name(int dirfd, const char* changed, const char* gone, Call&& call) -> decltype(call()) {
  if (!active()) return call();
  std::lock_guard lock(mutex());
  run_hook(dirfd == AT_FDCWD || changed[0] == '/' ? changed : path_of(dirfd) + "/" + changed);
  forget(dirfd, gone);
  return call();
}

std::string durable_content(const fs::path& path) {
  struct stat s {};
  if (::stat(path.c_str(), &s) != 0) return std::string();
  auto it = recording->durable.find(s.st_ino);
  return it == recording->durable.end() ? std::string() : it->second;
}

// Returns `content` with random pages reverted to `durable`.
std::string tear(const std::string& durable, std::string content, std::mt19937_64* random) {
  std::string before = durable;
  before.resize(std::max(before.size(), content.size()));
  const uint64_t percent = (*random)() % 101;  // share of pages lost
  for (size_t begin = 0; begin < content.size(); begin += kPageBytes) {
    if ((*random)() % 100 >= percent) continue;
    const size_t size = std::min(kPageBytes, content.size() - begin);
    content.replace(begin, size, before, begin, size);
  }
  return content;
}

template <typename Fn>
void copy_tree(const std::string& from, const std::string& to, Fn&& content) {
  inside = true;
  fs::create_directories(to);
  for (const auto& entry : fs::recursive_directory_iterator(from)) {
    const fs::path target = fs::path(to) / fs::relative(entry.path(), from);
    if (entry.is_directory()) {
      fs::create_directories(target);
    } else if (entry.is_regular_file()) {
      write_content(target, content(entry.path()));
    }
  }
  inside = false;
}

}  // namespace

uint64_t sync_count() {
  return syncs.load();
}

uint64_t bytes_read() {
  return read_by_thread;
}

Fault::Fault(const std::string& dir, Kind kind, uint64_t n, int sys_errno, bool sticky) {
  std::lock_guard lock(mutex());
  fault = new FaultPlan{dir, kind, n, sys_errno, sticky, 0};
  watching.store(true);
}

Fault::~Fault() {
  std::lock_guard lock(mutex());
  delete fault;
  fault = nullptr;
  watching.store(recording != nullptr);
}

uint64_t Fault::hits() const {
  std::lock_guard lock(mutex());
  return fault->hits;
}

FullDisk::FullDisk() {
  disk_is_full = true;
}

FullDisk::~FullDisk() {
  disk_is_full = false;
}

Recorder::Recorder(const std::string& dir, const std::string& durable, Found found) {
  std::lock_guard lock(mutex());
  recording = new Recording{dir, found, {}, {}, nullptr};
  if (!durable.empty()) {
    for (const auto& entry : fs::recursive_directory_iterator(durable)) {
      struct stat s {};
      const fs::path file = fs::path(dir) / fs::relative(entry.path(), durable);
      if (!entry.is_regular_file() || ::stat(file.c_str(), &s) != 0) continue;
      recording->durable[s.st_ino] = content_of(entry.path());
    }
  }
  watching.store(true);
}

Recorder::~Recorder() {
  std::lock_guard lock(mutex());
  delete recording;
  recording = nullptr;
  watching.store(fault != nullptr);
}

void Recorder::set_hook(std::function<void()> hook) {
  std::lock_guard lock(mutex());
  recording->hook = std::move(hook);
}

void Recorder::kill_image(const std::string& target) const {
  std::lock_guard lock(mutex());
  const bool nested = inside;
  copy_tree(recording->dir, target, [](const fs::path& path) { return content_of(path); });
  inside = nested;
}

void Recorder::power_image(const std::string& target) const {
  std::lock_guard lock(mutex());
  const bool nested = inside;
  copy_tree(recording->dir, target, durable_content);
  inside = nested;
}

void Recorder::torn_image(const std::string& target, uint64_t seed) const {
  std::lock_guard lock(mutex());
  const bool nested = inside;
  std::mt19937_64 random(seed);
  copy_tree(recording->dir, target, [&random](const fs::path& path) {
    return tear(durable_content(path), content_of(path), &random);
  });
  inside = nested;
}

}  // namespace kvstore::check::interpose

// ---- intercepted calls

namespace hooks = kvstore::check::interpose;

extern "C" {

__attribute__((visibility("default"))) int statvfs(const char* path, struct statvfs* out) noexcept {
  const int fd = ::open(path, O_PATH | O_CLOEXEC);
  if (fd < 0) return -1;
  const int result = ::fstatvfs(fd, out);
  ::close(fd);
  if (hooks::disk_is_full) out->f_bavail = 0;
  return result;
}
__attribute__((visibility("default"))) int fsync(int fd) {
  return static_cast<int>(hooks::do_sync(SYS_fsync, fd));
}
__attribute__((visibility("default"))) int fdatasync(int fd) {
  return static_cast<int>(hooks::do_sync(SYS_fdatasync, fd));
}
__attribute__((visibility("default"))) ssize_t write(int fd, const void* data, size_t n) {
  return hooks::do_write(fd, -1,
                         [&] { return static_cast<ssize_t>(syscall(SYS_write, fd, data, n)); });
}
__attribute__((visibility("default"))) ssize_t pwrite(int fd, const void* data, size_t n,
                                                      off_t at) {
  return hooks::do_pwrite(fd, data, n, at);
}
__attribute__((visibility("default"))) ssize_t pwrite64(int fd, const void* data, size_t n,
                                                        off64_t at) {
  return hooks::do_pwrite(fd, data, n, at);
}
__attribute__((visibility("default"))) ssize_t read(int fd, void* data, size_t n) {
  return hooks::do_read(fd, [&] { return static_cast<ssize_t>(syscall(SYS_read, fd, data, n)); });
}
__attribute__((visibility("default"))) ssize_t pread(int fd, void* data, size_t n, off_t at) {
  return hooks::do_read(
      fd, [&] { return static_cast<ssize_t>(syscall(SYS_pread64, fd, data, n, at)); });
}
__attribute__((visibility("default"))) ssize_t pread64(int fd, void* data, size_t n, off64_t at) {
  return hooks::do_read(
      fd, [&] { return static_cast<ssize_t>(syscall(SYS_pread64, fd, data, n, at)); });
}
__attribute__((visibility("default"))) int ftruncate(int fd, off_t size) noexcept {
  return hooks::do_write(fd, 0, [&] { return static_cast<int>(syscall(SYS_ftruncate, fd, size)); });
}
__attribute__((visibility("default"))) int ftruncate64(int fd, off64_t size) noexcept {
  return hooks::do_write(fd, 0, [&] { return static_cast<int>(syscall(SYS_ftruncate, fd, size)); });
}
__attribute__((visibility("default"))) int rename(const char* from, const char* to) noexcept {
  return hooks::do_name(AT_FDCWD, to, to, [&] {
    return static_cast<int>(syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0));
  });
}
__attribute__((visibility("default"))) int unlink(const char* path) noexcept {
  return hooks::do_name(AT_FDCWD, path, path,
                        [&] { return static_cast<int>(syscall(SYS_unlinkat, AT_FDCWD, path, 0)); });
}
__attribute__((visibility("default"))) int unlinkat(int dirfd, const char* path,
                                                    int flags) noexcept {
  return hooks::do_name(dirfd, path, path, [&] {
    return static_cast<int>(syscall(SYS_unlinkat, dirfd, path, flags));
  });
}
}
