/* A library for LD_PRELOAD that makes files fail, wait or lie, and clocks run wrong, as set in
 * the file named by KVS_IO_FAULTS (control.h).  It sits between the program and the C library, so
 * it sees LevelDB and SQLite as well as the program's own calls; the kernel and the data stay
 * untouched. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "control.h"

static kvs_io_faults* g_control;

__attribute__((constructor)) static void map_control(void) {
  const char* path = getenv(KVS_IO_FAULTS_ENV);
  if (path == NULL) return;
  const int fd = open(path, O_RDWR | O_CLOEXEC);
  void* mapped = fd < 0
                     ? MAP_FAILED
                     : mmap(NULL, sizeof(kvs_io_faults), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (mapped == MAP_FAILED) {
    fprintf(stderr, "io_faults: cannot map %s: %s\n", path, strerror(errno));
    _exit(125); /* otherwise a test would pass without its fault */
  }
  close(fd);
  g_control = mapped;
}

#define LOAD(field) __atomic_load_n(&g_control->field, __ATOMIC_ACQUIRE)
#define COUNT(field) (void)__atomic_add_fetch(&g_control->field, 1, __ATOMIC_RELAXED)

/* The next definition of a function in the order of libraries; looked up once. */
#define NEXT(name)                              \
  static __typeof__(&name) next;                \
  if (next == NULL) {                           \
    *(void**)(&next) = dlsym(RTLD_NEXT, #name); \
  }

/* Sleeps briefly during a stall. Avoids usleep, which a program might also replace. */
static void nap(long us) {
  const struct timespec time = {us / 1000000, us % 1000000 * 1000};
  (void)syscall(SYS_nanosleep, &time, NULL);
}

static bool is_concerned(int fd) {
  if (g_control == NULL || LOAD(path_part[0]) == '\0') return false;
  char link[64], path[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  const int saved = errno;
  const ssize_t bytes = readlink(link, path, sizeof path - 1);
  errno = saved;
  if (bytes <= 0 || path[0] != '/') return false;
  path[bytes] = '\0';
  return strstr(path, g_control->path_part) != NULL;
}

static bool any_order(void) {
  return g_control != NULL &&
         (LOAD(write_errno) != 0 || LOAD(sync_errno) != 0 || LOAD(write_delay_us) != 0 ||
          LOAD(sync_delay_us) != 0 || LOAD(stalled) != 0 || LOAD(pretend_sync) != 0 ||
          LOAD(short_writes) != 0 || LOAD(syncs_until_kill) != 0);
}

static void wait_as_ordered(uint32_t delay_us) {
  if (delay_us != 0) {
    COUNT(delayed);
    nap(delay_us);
  }
  if (LOAD(stalled) == 0) return;
  COUNT(waiting);
  while (LOAD(stalled) != 0) nap(2000);
  (void)__atomic_sub_fetch(&g_control->waiting, 1, __ATOMIC_RELAXED);
}

static bool takes_failure(int64_t* left) {
  int64_t now = __atomic_load_n(left, __ATOMIC_ACQUIRE);
  while (now > 0 && !__atomic_compare_exchange_n(left, &now, now - 1, false, __ATOMIC_ACQ_REL,
                                                 __ATOMIC_ACQUIRE)) {
  }
  return now != 0;
}

static void count_change(void) {
  if (g_control != NULL && LOAD(changes_until_kill) > 0 &&
      __atomic_sub_fetch(&g_control->changes_until_kill, 1, __ATOMIC_ACQ_REL) == 0) {
    (void)kill(getpid(), SIGKILL);
  }
}

static void count_change_of(int fd) {
  if (g_control != NULL && LOAD(changes_until_kill) > 0 && is_concerned(fd)) count_change();
}

/* True when the write has to fail; errno is set. */
static bool write_fails(int fd) {
  count_change_of(fd);
  if (!any_order() || !is_concerned(fd)) return false;
  wait_as_ordered(LOAD(write_delay_us));
  const int code = LOAD(write_errno);
  if (code == 0 || !takes_failure(&g_control->write_failures_left)) return false;
  COUNT(failed_writes);
  errno = code;
  return true;
}

enum sync_fate { SYNC_REAL, SYNC_FAILS, SYNC_PRETENDED };

static enum sync_fate fate_of_sync(int fd) {
  count_change_of(fd);
  if (!any_order() || !is_concerned(fd)) return SYNC_REAL;
  wait_as_ordered(LOAD(sync_delay_us));
  if (LOAD(syncs_until_kill) > 0 &&
      __atomic_sub_fetch(&g_control->syncs_until_kill, 1, __ATOMIC_ACQ_REL) == 0) {
    (void)kill(getpid(), SIGKILL);
  }
  const int code = LOAD(sync_errno);
  if (code != 0 && takes_failure(&g_control->sync_failures_left)) {
    COUNT(failed_syncs);
    errno = code;
    return SYNC_FAILS;
  }
  if (LOAD(pretend_sync) == 0) return SYNC_REAL;
  COUNT(pretended);
  return SYNC_PRETENDED;
}

/* Returns the result of a write. With O_DSYNC the write is also a sync, which cannot be faked. */
static ssize_t written(int fd, ssize_t result) {
  if (result < 0 || !any_order() || (fcntl(fd, F_GETFL) & O_DSYNC) == 0) return result;
  return fate_of_sync(fd) == SYNC_FAILS ? -1 : result;
}

static size_t shortened(int fd, size_t bytes) {
  if (g_control == NULL || LOAD(short_writes) == 0 || bytes < 2 || !is_concerned(fd)) return bytes;
  COUNT(shortened);
  if ((fcntl(fd, F_GETFL) & O_DIRECT) == 0) return bytes / 2;
  /* A short direct write must end on a sector boundary, so that the next one is aligned. */
  const size_t sectors = bytes / 2 / 512 * 512;
  return sectors == 0 ? bytes : sectors;
}

ssize_t write(int fd, const void* data, size_t bytes) {
  NEXT(write)
  return write_fails(fd) ? -1 : written(fd, next(fd, data, shortened(fd, bytes)));
}

ssize_t pwrite(int fd, const void* data, size_t bytes, off_t offset) {
  NEXT(pwrite)
  return write_fails(fd) ? -1 : written(fd, next(fd, data, shortened(fd, bytes), offset));
}

ssize_t pwrite64(int fd, const void* data, size_t bytes, off64_t offset) {
  NEXT(pwrite64)
  return write_fails(fd) ? -1 : written(fd, next(fd, data, shortened(fd, bytes), offset));
}

/* A negative offset means the position of the file. */
static bool meets_bad_block(int fd, off64_t offset, size_t bytes) {
  struct stat file;
  if (g_control == NULL || LOAD(bad_inode) == 0 || fstat(fd, &file) != 0 ||
      !S_ISREG(file.st_mode) || file.st_ino != LOAD(bad_inode)) {
    return false;
  }
  const int64_t distance = LOAD(bad_offset) - (offset < 0 ? lseek64(fd, 0, SEEK_CUR) : offset);
  if (distance < 0 || (uint64_t)distance >= bytes) return false;
  errno = EIO;
  return true;
}

ssize_t read(int fd, void* data, size_t bytes) {
  NEXT(read)
  return meets_bad_block(fd, -1, bytes) ? -1 : next(fd, data, bytes);
}

static bool read_fails(int fd, off64_t offset, size_t bytes) {
  if (meets_bad_block(fd, offset, bytes)) return true;
  if (g_control == NULL || LOAD(reads_until_failure) <= 0 || !is_concerned(fd)) return false;
  if (__atomic_sub_fetch(&g_control->reads_until_failure, 1, __ATOMIC_ACQ_REL) != 0) return false;
  errno = LOAD(read_errno);
  return true;
}

ssize_t pread(int fd, void* data, size_t bytes, off_t offset) {
  NEXT(pread)
  return read_fails(fd, offset, bytes) ? -1 : next(fd, data, bytes, offset);
}

ssize_t pread64(int fd, void* data, size_t bytes, off64_t offset) {
  NEXT(pread64)
  return read_fails(fd, offset, bytes) ? -1 : next(fd, data, bytes, offset);
}

ssize_t writev(int fd, const struct iovec* parts, int count) {
  NEXT(writev)
  return write_fails(fd) ? -1 : next(fd, parts, count);
}

ssize_t pwritev(int fd, const struct iovec* parts, int count, off_t offset) {
  NEXT(pwritev)
  return write_fails(fd) ? -1 : next(fd, parts, count, offset);
}

int ftruncate(int fd, off_t bytes) {
  NEXT(ftruncate)
  return write_fails(fd) ? -1 : next(fd, bytes);
}

int ftruncate64(int fd, off64_t bytes) {
  NEXT(ftruncate64)
  return write_fails(fd) ? -1 : next(fd, bytes);
}

int posix_fallocate(int fd, off_t offset, off_t bytes) {
  NEXT(posix_fallocate)
  return write_fails(fd) ? errno : next(fd, offset, bytes);
}

int fsync(int fd) {
  NEXT(fsync)
  const enum sync_fate fate = fate_of_sync(fd);
  return fate == SYNC_REAL ? next(fd) : fate == SYNC_FAILS ? -1 : 0;
}

int fdatasync(int fd) {
  NEXT(fdatasync)
  const enum sync_fate fate = fate_of_sync(fd);
  return fate == SYNC_REAL ? next(fd) : fate == SYNC_FAILS ? -1 : 0;
}

int sync_file_range(int fd, off64_t offset, off64_t bytes, unsigned flags) {
  NEXT(sync_file_range)
  const enum sync_fate fate = fate_of_sync(fd);
  return fate == SYNC_REAL ? next(fd, offset, bytes, flags) : fate == SYNC_FAILS ? -1 : 0;
}

#define COUNTED_CHANGE(name, parameters, arguments) \
  int name parameters {                             \
    NEXT(name)                                      \
    count_change();                                 \
    return next arguments;                          \
  }

COUNTED_CHANGE(rename, (const char* from, const char* to), (from, to))
COUNTED_CHANGE(mkdir, (const char* path, mode_t mode), (path, mode))
COUNTED_CHANGE(rmdir, (const char* path), (path))
COUNTED_CHANGE(remove, (const char* path), (path))
COUNTED_CHANGE(unlink, (const char* path), (path))
COUNTED_CHANGE(unlinkat, (int folder, const char* path, int flags), (folder, path, flags))

/* Polls the control block, so that a test can end a long delay. */
int getaddrinfo(const char* host, const char* service, const struct addrinfo* hints,
                struct addrinfo** out) {
  NEXT(getaddrinfo)
  const bool only_numbers = hints != NULL && (hints->ai_flags & AI_NUMERICHOST) != 0;
  struct in6_addr ip;
  const bool is_name = host != NULL && !only_numbers && inet_pton(AF_INET, host, &ip) != 1 &&
                       inet_pton(AF_INET6, host, &ip) != 1;
  if (g_control != NULL && is_name) {
    COUNT(lookups);
    for (uint32_t ms = 0; ms < LOAD(lookup_delay_ms); ms += 10) nap(10000);
  }
  return next(host, service, hints, out);
}

static int64_t in_ns(const struct timespec* time) {
  return (int64_t)time->tv_sec * 1000000000 + time->tv_nsec;
}

static void show(struct timespec* time, int64_t ns) {
  time->tv_sec = (time_t)(ns / 1000000000);
  time->tv_nsec = (long)(ns % 1000000000);
}

/* The configured settings of the monotonic clock. */
struct speed {
  int64_t permille, base_real, base_shown;
};

static struct speed load_speed(void) {
  while (true) {
    const uint32_t before = LOAD(clock_changes);
    const struct speed speed = {LOAD(monotonic_permille), LOAD(base_real_ns), LOAD(base_shown_ns)};
    if (before % 2 == 0 && LOAD(clock_changes) == before) return speed;
  }
}

/* Converts the real monotonic time to the time that the process sees. */
static int64_t shown_time(int64_t real) {
  const struct speed s = load_speed();
  return s.permille == 0 ? real : s.base_shown + (real - s.base_real) / 1000 * s.permille;
}

/* The inverse, rounded up: a wait must not end before its deadline. */
static int64_t real_time(int64_t shown) {
  const struct speed s = load_speed();
  return s.permille == 0 ? shown : s.base_real + ((shown - s.base_shown) / s.permille + 1) * 1000;
}

int clock_gettime(clockid_t clock, struct timespec* time) {
  NEXT(clock_gettime)
  const int result = next(clock, time);
  if (result != 0 || g_control == NULL) return result;
  if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) {
    const int64_t offset = LOAD(wall_offset_ns);
    if (offset != 0) show(time, in_ns(time) + offset);
  } else if (clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME ||
             clock == CLOCK_MONOTONIC_COARSE) {
    if (LOAD(monotonic_permille) != 0) show(time, shown_time(in_ns(time)));
  }
  return result;
}

/* The program takes its deadline from the shown clock, and the kernel compares it with the real
 * one.  With a slow clock, every wait would end at once, and loops around them would spin. */
int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t clock,
                           const struct timespec* deadline) {
  NEXT(pthread_cond_clockwait)
  struct timespec real = *deadline;
  if (g_control != NULL && clock == CLOCK_MONOTONIC) show(&real, real_time(in_ns(deadline)));
  return next(condition, mutex, clock, &real);
}

int gettimeofday(struct timeval* time, void* zone) {
  (void)zone;
  struct timespec now;
  if (clock_gettime(CLOCK_REALTIME, &now) != 0) return -1;
  time->tv_sec = now.tv_sec;
  time->tv_usec = now.tv_nsec / 1000;
  return 0;
}

time_t time(time_t* out) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (out != NULL) *out = now.tv_sec;
  return now.tv_sec;
}
