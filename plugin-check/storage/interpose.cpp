#include "interpose.hpp"

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cinttypes>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <thread>
#include <vector>

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

// The definition of a function that this file hides: that of libc or of a sanitizer.
#define KVS_REAL(name)                                                                       \
  [] {                                                                                       \
    static const auto real = reinterpret_cast<decltype(&::name)>(::dlsym(RTLD_NEXT, #name)); \
    return real;                                                                             \
  }()

namespace kvstore::check::interpose {
namespace {

struct FaultPlan {
  std::string path;
  bool is_file;
  Kind kind;
  uint64_t countdown;
  int sys_errno;
  bool sticky;
  uint64_t hits = 0;
  std::thread::id owner = std::this_thread::get_id();
};

std::atomic<uint64_t> sync_calls{0};
std::atomic<uint64_t> free_bytes_max{UINT64_MAX};
std::atomic<int> fast_syncs{0};
std::atomic<bool> watching{false};  // a Fault or an Observer exists
thread_local int exclusive_depth = 0;
thread_local uint64_t read_by_thread = 0;

std::mutex call_mutex;  // serializes the intercepted calls, and guards the next two
FaultPlan* fault_plan = nullptr;
Observer* current_observer = nullptr;

bool is_watched() {
  return watching.load(std::memory_order_acquire) && exclusive_depth == 0;
}

// Sockets and pipes may block, so their calls must not take the mutex.
bool is_watched(int fd, struct stat* file) {
  return is_watched() && ::fstat(fd, file) == 0 &&
         (S_ISREG(file->st_mode) || S_ISDIR(file->st_mode));
}

std::string link_of(int fd) {
  return "/proc/self/fd/" + std::to_string(fd);
}

// Returns true and sets errno if the call must fail.  `path` may be a symbolic link.
bool injects(Kind kind, const std::string& path) {
  if (fault_plan == nullptr) return false;
  FaultPlan& plan = *fault_plan;
  const bool in_background = kind == Kind::kWrite && std::this_thread::get_id() != plan.owner;
  if (plan.kind == Kind::kBackgroundWrite ? !in_background : plan.kind != kind) return false;
  std::error_code no_link;
  std::string file = std::filesystem::read_symlink(path, no_link);
  if (no_link) file = path;
  if (file != plan.path && (plan.is_file || !file.starts_with(plan.path + "/"))) return false;
  if (plan.countdown > 1) {
    --plan.countdown;
    return false;
  }
  if (plan.countdown == 0 && !plan.sticky) return false;
  plan.countdown = 0;
  ++plan.hits;
  errno = plan.sys_errno;
  return true;
}

template <typename Call>
int do_sync(const char* name, int fd, SyncScope scope, Call&& call) {
  ++sync_calls;
  const auto flush = [&] { return fast_syncs > 0 && ::fcntl(fd, F_GETFD) >= 0 ? 0 : call(); };
  struct stat file {};
  if (!is_watched(fd, &file)) return flush();
  const Exclusive exclusive;
  if (injects(Kind::kSync, link_of(fd)) || flush() != 0) return -1;
  if (current_observer != nullptr) current_observer->on_sync(name, link_of(fd), {}, scope);
  return 0;
}

struct MappedRange {
  std::string path;
  Range range;
};

// Returns the parts of files that have a shared mapping at the addresses begin..end.
std::vector<MappedRange> mapped_ranges(uint64_t begin, uint64_t end) {
  std::vector<MappedRange> ranges;
  std::ifstream maps("/proc/self/maps");
  for (std::string line; std::getline(maps, line);) {
    uint64_t from = 0, to = 0, offset = 0;
    char mode[5] = {};
    const int fields = std::sscanf(line.c_str(), "%" SCNx64 "-%" SCNx64 " %4s %" SCNx64, &from, &to,
                                   mode, &offset);
    const size_t path = line.find('/');
    if (fields != 4 || mode[3] != 's' || path == line.npos || to <= begin || from >= end) continue;
    ranges.push_back({line.substr(path),
                      {offset + std::max(from, begin) - from, offset + std::min(to, end) - from}});
  }
  return ranges;
}

int do_msync(void* address, size_t bytes, int flags) {
  if ((flags & MS_SYNC) == 0) return KVS_REAL(msync)(address, bytes, flags);
  ++sync_calls;
  // MS_ASYNC validates the arguments and does nothing else.
  if (fast_syncs > 0 && (flags & MS_ASYNC) == 0) flags ^= MS_SYNC | MS_ASYNC;
  if (KVS_REAL(msync)(address, bytes, flags) != 0) return -1;
  if (!is_watched()) return 0;
  const Exclusive exclusive;
  const auto begin = reinterpret_cast<uintptr_t>(address);
  for (const auto& [path, range] : mapped_ranges(begin, begin + bytes)) {
    if (injects(Kind::kSync, path)) return -1;
    if (current_observer != nullptr)
      current_observer->on_sync("msync", path, range, SyncScope::kData);
  }
  return 0;
}

void do_sync_all() {
  ++sync_calls;
  if (fast_syncs == 0) KVS_REAL(sync)();
  if (!is_watched()) return;
  const Exclusive exclusive;
  if (current_observer != nullptr)
    current_observer->on_sync("sync", "", {}, SyncScope::kFileSystem);
}

// `at` is the file offset, or -1 for the descriptor's position.  `rwf` has the flags of pwritev2.
template <typename Call>
ssize_t do_write(const char* name, int fd, off64_t at, int rwf, Call&& call) {
  const int flags = std::max(::fcntl(fd, F_GETFL), 0);
  // O_SYNC includes the bit of O_DSYNC.
  const bool is_synchronous = (flags & O_DSYNC) != 0 || (rwf & (RWF_DSYNC | RWF_SYNC)) != 0;
  if (is_synchronous) ++sync_calls;
  struct stat file {};
  if (!is_watched(fd, &file)) return call();
  const Exclusive exclusive;
  if (injects(Kind::kWrite, link_of(fd))) return -1;
  if (current_observer != nullptr) current_observer->before_write();
  const ssize_t written = call();
  if (written <= 0) return written;
  off64_t end = at < 0 ? ::lseek64(fd, 0, SEEK_CUR) : at + written;
  const bool appends = (flags & O_APPEND) != 0 || (rwf & RWF_APPEND) != 0;
  if (appends && ::fstat(fd, &file) == 0) end = file.st_size;
  const Range range{static_cast<uint64_t>(end - written), static_cast<uint64_t>(end)};
  if (current_observer != nullptr) current_observer->on_write(name, file, range);
  if (!is_synchronous) return written;
  if (injects(Kind::kSync, link_of(fd))) return -1;
  if (current_observer != nullptr) {
    current_observer->on_sync("synchronous write", link_of(fd), range, SyncScope::kOwnWrite);
  }
  return written;
}

// For calls that change names or sizes.  They return 0 on success.
template <typename Call>
int do_metadata(const char* name, Call&& call) {
  if (!is_watched()) return call();
  const Exclusive exclusive;
  if (current_observer != nullptr) current_observer->before_metadata();
  const int result = call();
  if (result == 0 && current_observer != nullptr) current_observer->on_metadata(name);
  return result;
}

bool injects_resize(const std::string& path) {
  if (!is_watched()) return false;
  const Exclusive exclusive;
  return injects(Kind::kWrite, path);
}

template <typename Call>
ssize_t do_read(int fd, Call&& call) {
  if (struct stat file{}; is_watched(fd, &file)) {
    const Exclusive exclusive;
    if (injects(Kind::kRead, link_of(fd))) return -1;
  }
  const ssize_t n = call();
  if (n > 0 && exclusive_depth == 0) read_by_thread += static_cast<uint64_t>(n);
  return n;
}

template <typename Space>
int report_space(int result, Space* out) {
  if (result == 0 && out->f_frsize != 0)
    out->f_bavail = std::min<uint64_t>(out->f_bavail, free_bytes_max / out->f_frsize);
  return result;
}

}  // namespace

uint64_t sync_count() {
  return sync_calls.load();
}

uint64_t bytes_read() {
  return read_by_thread;
}

Exclusive::Exclusive() {
  if (exclusive_depth++ == 0) call_mutex.lock();
}

Exclusive::~Exclusive() {
  if (--exclusive_depth == 0) call_mutex.unlock();
}

void set_observer(Observer* observer) {
  const Exclusive exclusive;
  current_observer = observer;
  watching = observer != nullptr || fault_plan != nullptr;
}

Fault::Fault(const std::string& dir, Kind kind, uint64_t n, int sys_errno, bool sticky) {
  const Exclusive exclusive;
  fault_plan = new FaultPlan{std::filesystem::weakly_canonical(dir),
                             std::filesystem::is_regular_file(dir),
                             kind,
                             n,
                             sys_errno,
                             sticky};
  watching = true;
}

Fault::~Fault() {
  const Exclusive exclusive;
  delete fault_plan;
  fault_plan = nullptr;
  watching = current_observer != nullptr;
}

uint64_t Fault::hits() const {
  const Exclusive exclusive;
  return fault_plan->hits;
}

FullDisk::FullDisk(uint64_t free_bytes) {
  free_bytes_max = free_bytes;
}

FullDisk::~FullDisk() {
  free_bytes_max = UINT64_MAX;
}

FastSyncs::FastSyncs() {
  ++fast_syncs;
}

FastSyncs::~FastSyncs() {
  --fast_syncs;
}

}  // namespace kvstore::check::interpose

// ---- intercepted calls

namespace hooks = kvstore::check::interpose;

#pragma GCC visibility push(default)
extern "C" {

int fsync(int fd) {
  return hooks::do_sync("fsync", fd, hooks::SyncScope::kFile, [&] { return KVS_REAL(fsync)(fd); });
}
int fdatasync(int fd) {
  return hooks::do_sync("fdatasync", fd, hooks::SyncScope::kData,
                        [&] { return KVS_REAL(fdatasync)(fd); });
}
int syncfs(int fd) noexcept {
  return hooks::do_sync("syncfs", fd, hooks::SyncScope::kFileSystem,
                        [&] { return KVS_REAL(syncfs)(fd); });
}
void sync() noexcept {
  hooks::do_sync_all();
}
int msync(void* address, size_t bytes, int flags) {
  return hooks::do_msync(address, bytes, flags);
}

ssize_t write(int fd, const void* data, size_t n) {
  return hooks::do_write("write", fd, -1, 0, [&] { return KVS_REAL(write)(fd, data, n); });
}
ssize_t pwrite(int fd, const void* data, size_t n, off_t at) {
  return hooks::do_write("pwrite", fd, at, 0, [&] { return KVS_REAL(pwrite)(fd, data, n, at); });
}
ssize_t pwrite64(int fd, const void* data, size_t n, off64_t at) {
  return hooks::do_write("pwrite64", fd, at, 0,
                         [&] { return KVS_REAL(pwrite64)(fd, data, n, at); });
}
ssize_t writev(int fd, const iovec* parts, int n) {
  return hooks::do_write("writev", fd, -1, 0, [&] { return KVS_REAL(writev)(fd, parts, n); });
}
ssize_t pwritev(int fd, const iovec* parts, int n, off_t at) {
  return hooks::do_write("pwritev", fd, at, 0, [&] { return KVS_REAL(pwritev)(fd, parts, n, at); });
}
ssize_t pwritev64(int fd, const iovec* parts, int n, off64_t at) {
  return hooks::do_write("pwritev64", fd, at, 0,
                         [&] { return KVS_REAL(pwritev64)(fd, parts, n, at); });
}
ssize_t pwritev2(int fd, const iovec* parts, int n, off_t at, int rwf) {
  return hooks::do_write("pwritev2", fd, at, rwf,
                         [&] { return KVS_REAL(pwritev2)(fd, parts, n, at, rwf); });
}
ssize_t pwritev64v2(int fd, const iovec* parts, int n, off64_t at, int rwf) {
  return hooks::do_write("pwritev64v2", fd, at, rwf,
                         [&] { return KVS_REAL(pwritev64v2)(fd, parts, n, at, rwf); });
}

ssize_t read(int fd, void* data, size_t n) {
  return hooks::do_read(fd, [&] { return KVS_REAL(read)(fd, data, n); });
}
ssize_t pread(int fd, void* data, size_t n, off_t at) {
  return hooks::do_read(fd, [&] { return KVS_REAL(pread)(fd, data, n, at); });
}
ssize_t pread64(int fd, void* data, size_t n, off64_t at) {
  return hooks::do_read(fd, [&] { return KVS_REAL(pread64)(fd, data, n, at); });
}
ssize_t readv(int fd, const iovec* parts, int n) {
  return hooks::do_read(fd, [&] { return KVS_REAL(readv)(fd, parts, n); });
}
ssize_t preadv(int fd, const iovec* parts, int n, off_t at) {
  return hooks::do_read(fd, [&] { return KVS_REAL(preadv)(fd, parts, n, at); });
}
ssize_t preadv64(int fd, const iovec* parts, int n, off64_t at) {
  return hooks::do_read(fd, [&] { return KVS_REAL(preadv64)(fd, parts, n, at); });
}

int ftruncate(int fd, off_t size) noexcept {
  if (hooks::injects_resize(hooks::link_of(fd))) return -1;
  return hooks::do_metadata("ftruncate", [&] { return KVS_REAL(ftruncate)(fd, size); });
}
int ftruncate64(int fd, off64_t size) noexcept {
  if (hooks::injects_resize(hooks::link_of(fd))) return -1;
  return hooks::do_metadata("ftruncate64", [&] { return KVS_REAL(ftruncate64)(fd, size); });
}
int truncate(const char* path, off_t size) noexcept {
  if (hooks::injects_resize(path)) return -1;
  return hooks::do_metadata("truncate", [&] { return KVS_REAL(truncate)(path, size); });
}
int truncate64(const char* path, off64_t size) noexcept {
  if (hooks::injects_resize(path)) return -1;
  return hooks::do_metadata("truncate64", [&] { return KVS_REAL(truncate64)(path, size); });
}
int fallocate(int fd, int mode, off_t at, off_t n) {
  if (hooks::injects_resize(hooks::link_of(fd))) return -1;
  return hooks::do_metadata("fallocate", [&] { return KVS_REAL(fallocate)(fd, mode, at, n); });
}
int fallocate64(int fd, int mode, off64_t at, off64_t n) {
  if (hooks::injects_resize(hooks::link_of(fd))) return -1;
  return hooks::do_metadata("fallocate64", [&] { return KVS_REAL(fallocate64)(fd, mode, at, n); });
}
int posix_fallocate(int fd, off_t at, off_t n) {
  if (hooks::injects_resize(hooks::link_of(fd))) return errno;
  return hooks::do_metadata("posix_fallocate",
                            [&] { return KVS_REAL(posix_fallocate)(fd, at, n); });
}
int posix_fallocate64(int fd, off64_t at, off64_t n) {
  if (hooks::injects_resize(hooks::link_of(fd))) return errno;
  return hooks::do_metadata("posix_fallocate64",
                            [&] { return KVS_REAL(posix_fallocate64)(fd, at, n); });
}

int rename(const char* from, const char* to) noexcept {
  return hooks::do_metadata("rename", [&] { return KVS_REAL(rename)(from, to); });
}
int renameat(int from_dir, const char* from, int to_dir, const char* to) noexcept {
  return hooks::do_metadata("renameat",
                            [&] { return KVS_REAL(renameat)(from_dir, from, to_dir, to); });
}
int renameat2(int from_dir, const char* from, int to_dir, const char* to, unsigned flags) noexcept {
  return hooks::do_metadata("renameat2",
                            [&] { return KVS_REAL(renameat2)(from_dir, from, to_dir, to, flags); });
}
int link(const char* from, const char* to) noexcept {
  return hooks::do_metadata("link", [&] { return KVS_REAL(link)(from, to); });
}
int linkat(int from_dir, const char* from, int to_dir, const char* to, int flags) noexcept {
  return hooks::do_metadata("linkat",
                            [&] { return KVS_REAL(linkat)(from_dir, from, to_dir, to, flags); });
}
int unlink(const char* path) noexcept {
  return hooks::do_metadata("unlink", [&] { return KVS_REAL(unlink)(path); });
}
int unlinkat(int dir, const char* path, int flags) noexcept {
  return hooks::do_metadata("unlinkat", [&] { return KVS_REAL(unlinkat)(dir, path, flags); });
}
int remove(const char* path) noexcept {
  return hooks::do_metadata("remove", [&] { return KVS_REAL(remove)(path); });
}
int rmdir(const char* path) noexcept {
  return hooks::do_metadata("rmdir", [&] { return KVS_REAL(rmdir)(path); });
}
int mkdir(const char* path, mode_t mode) noexcept {
  return hooks::do_metadata("mkdir", [&] { return KVS_REAL(mkdir)(path, mode); });
}
int mkdirat(int dir, const char* path, mode_t mode) noexcept {
  return hooks::do_metadata("mkdirat", [&] { return KVS_REAL(mkdirat)(dir, path, mode); });
}

int statvfs(const char* path, struct statvfs* out) noexcept {
  return hooks::report_space(KVS_REAL(statvfs)(path, out), out);
}
int statvfs64(const char* path, struct statvfs64* out) noexcept {
  return hooks::report_space(KVS_REAL(statvfs64)(path, out), out);
}
}
#pragma GCC visibility pop
