/* Implements glibc.h.  Where the result would differ, the running glibc's function is preferred. */
#define _GNU_SOURCE
#include "glibc.h"

#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

/* The toolchain for amd64 has the headers of Linux 3.10. */
#ifdef __x86_64__
#define KVS_SYSCALL(name, on_amd64) on_amd64
#else
#define KVS_SYSCALL(name, on_amd64) __NR_##name
#endif

static __typeof__(&posix_spawn_file_actions_addclosefrom_np) real_addclosefrom;
static __typeof__(&pthread_cond_clockwait) real_clockwait;

__attribute__((constructor(101))) static void find_real_functions(void) {
  real_addclosefrom = dlsym(RTLD_NEXT, "posix_spawn_file_actions_addclosefrom_np");
  real_clockwait = dlsym(RTLD_NEXT, "pthread_cond_clockwait");
  dlerror();
}

void explicit_bzero(void* bytes, size_t size) {
  memset(bytes, 0, size);
  __asm__ volatile("" : : "r"(bytes) : "memory");
}

int getentropy(void* bytes, size_t size) {
  for (size_t done = 0; done < size;) {
    const long got = syscall(KVS_SYSCALL(getrandom, 318), (char*)bytes + done, size - done, 0);
    if (got < 0 && errno != EINTR) return -1;
    if (got > 0) done += (size_t)got;
  }
  return 0;
}

pid_t gettid(void) {
  return (pid_t)syscall(SYS_gettid);
}

int memfd_create(const char* name, unsigned flags) {
  return (int)syscall(KVS_SYSCALL(memfd_create, 319), name, flags);
}

/* Before glibc 2.34, closes the descriptors that are open now. */
int posix_spawn_file_actions_addclosefrom_np(posix_spawn_file_actions_t* actions, int from) {
  if (real_addclosefrom != NULL) return real_addclosefrom(actions, from);
  DIR* descriptors = opendir("/proc/self/fd");
  if (descriptors == NULL) return errno;
  int error = 0;
  for (const struct dirent* entry; error == 0 && (entry = readdir(descriptors)) != NULL;) {
    const int descriptor = (int)strtol(entry->d_name, NULL, 10);
    if (descriptor >= from) error = posix_spawn_file_actions_addclose(actions, descriptor);
  }
  closedir(descriptors);
  return error;
}

/* Before glibc 2.24, the child exits if the set has a signal that it cannot reset. */
int posix_spawnattr_setsigdefault(posix_spawnattr_t* attributes, const sigset_t* signals) {
  sigemptyset(&attributes->__sd);
  for (int number = 1; number < NSIG; ++number) {
    if (number != SIGKILL && number != SIGSTOP && sigismember(signals, number) == 1)
      sigaddset(&attributes->__sd, number);
  }
  return 0;
}

/* Before glibc 2.30, a condition can only wait for the wall clock. */
int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t clock,
                           const struct timespec* deadline) {
  if (real_clockwait != NULL) return real_clockwait(condition, mutex, clock, deadline);
  const long second = 1000000000;
  struct timespec now, end;
  clock_gettime(clock, &now);
  clock_gettime(CLOCK_REALTIME, &end);
  const long nanoseconds = end.tv_nsec + deadline->tv_nsec - now.tv_nsec + second;
  end.tv_sec += deadline->tv_sec - now.tv_sec + nanoseconds / second - 1;
  end.tv_nsec = nanoseconds % second;
  return pthread_cond_timedwait(condition, mutex, &end);
}

/* Weak, because kvstore-plugin-check has its own. */
__attribute__((weak)) int renameat2(int from_dir, const char* from, int to_dir, const char* to,
                                    unsigned flags) {
  if (flags == 0) return renameat(from_dir, from, to_dir, to);
  const int result = (int)syscall(KVS_SYSCALL(renameat2, 316), from_dir, from, to_dir, to, flags);
  if (result != 0 && errno == ENOSYS) errno = EINVAL; /* as for a file system without the flags */
  return result;
}

int tgkill(pid_t process, pid_t thread, int signal) {
  return (int)syscall(SYS_tgkill, process, thread, signal);
}
