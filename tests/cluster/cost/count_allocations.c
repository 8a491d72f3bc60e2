/* An LD_PRELOAD library that counts allocations.  The count is the 64-bit number at the start of
 * the file that KVS_ALLOCATIONS_FILE names. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static _Atomic uint64_t* g_count;

__attribute__((constructor)) static void map_count(void) {
  const char* path = getenv("KVS_ALLOCATIONS_FILE");
  const int fd = path == NULL ? -1 : open(path, O_RDWR | O_CREAT, 0600);
  if (fd < 0 || ftruncate(fd, sizeof *g_count) != 0) abort();
  void* mapped = mmap(NULL, sizeof *g_count, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (mapped == MAP_FAILED) abort();
  close(fd);
  g_count = mapped;
}

#define KVS_COUNTED(name, parameters, arguments)                                       \
  void* name parameters {                                                              \
    static __typeof__(name)* _Atomic next;                                             \
    if (next == NULL) next = __extension__(__typeof__(name)*) dlsym(RTLD_NEXT, #name); \
    if (g_count != NULL) ++*g_count;                                                   \
    return next arguments;                                                             \
  }

KVS_COUNTED(malloc, (size_t bytes), (bytes))
KVS_COUNTED(calloc, (size_t count, size_t bytes), (count, bytes))
KVS_COUNTED(realloc, (void* old, size_t bytes), (old, bytes))
KVS_COUNTED(aligned_alloc, (size_t alignment, size_t bytes), (alignment, bytes))
/* jemalloc's operator new and operator new[] do not call malloc(). */
KVS_COUNTED(_Znwm, (size_t bytes), (bytes))
KVS_COUNTED(_Znam, (size_t bytes), (bytes))
