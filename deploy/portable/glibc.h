/* Declares the functions that kvstore uses and glibc 2.17 lacks.  Precedes every C++ file. */
#ifndef KVS_PORTABLE_GLIBC_H
#define KVS_PORTABLE_GLIBC_H

#include <pthread.h>
#include <spawn.h>
#include <sys/types.h>

#define MFD_CLOEXEC 0x0001U
#define RENAME_NOREPLACE 1
#define RENAME_EXCHANGE 2
#define RWF_DSYNC 0x2
#define RWF_SYNC 0x4
#define RWF_APPEND 0x10
/* Without this, libstdc++ measures timed waits with the wall clock, which can be set back. */
#define _GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT 1

__BEGIN_DECLS
void explicit_bzero(void* bytes, size_t size) __THROW;
int getentropy(void* bytes, size_t size);
pid_t gettid(void) __THROW;
int memfd_create(const char* name, unsigned flags) __THROW;
int posix_spawn_file_actions_addclosefrom_np(posix_spawn_file_actions_t* actions, int from) __THROW;
int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t clock,
                           const struct timespec* deadline);
int renameat2(int from_dir, const char* from, int to_dir, const char* to, unsigned flags) __THROW;
int tgkill(pid_t process, pid_t thread, int signal) __THROW;
__END_DECLS

#endif
