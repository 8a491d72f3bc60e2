/* The control block of the io_faults library: a file that both the test and the target process
 * map.  The library reads it at every call, so that faults come and go while the process runs.
 * Values are read and written one by one, without a lock: set the details first, and the
 * enabling field last.  All zero: no fault.  tests/harness/io_faults.py repeats the layout. */
#ifndef KVS_TESTS_IO_FAULTS_CONTROL_H
#define KVS_TESTS_IO_FAULTS_CONTROL_H

#include <stdint.h>

/* Environment variable that names the file; without it the library does nothing. */
#define KVS_IO_FAULTS_ENV "KVS_IO_FAULTS"

enum { KVS_IO_FAULTS_PATH_MAX = 256 };

typedef struct kvs_io_faults {
  /* Faults affect only files whose absolute path contains this text. Empty matches no file. */
  char path_part[KVS_IO_FAULTS_PATH_MAX];

  /* errno of write, pwrite, writev, pwritev, ftruncate and posix_fallocate; 0: they work. */
  int32_t write_errno;
  /* errno of fsync, fdatasync and sync_file_range; 0: they work. */
  int32_t sync_errno;
  /* The number of writes and syncs that will still fail. Negative means all. */
  int64_t write_failures_left;
  int64_t sync_failures_left;

  /* Microseconds that each call waits first. */
  uint32_t write_delay_us;
  uint32_t sync_delay_us;
  /* While nonzero, writes and syncs block. */
  int32_t stalled;
  /* If n > 0, the process is killed (SIGKILL) instead of making its nth sync from now. Counts
   * down to 0. */
  int64_t syncs_until_kill;
  /* If nonzero, syncs succeed without doing anything. For control cases that must lose data. */
  int32_t pretend_sync;
  /* If nonzero, writes longer than one byte (one sector for direct I/O) are cut in half, as
   * POSIX allows. */
  int32_t short_writes;

  /* Nanoseconds added to CLOCK_REALTIME, whatever the path. */
  int64_t wall_offset_ns;
  /* Speed of CLOCK_MONOTONIC and CLOCK_BOOTTIME in thousandths; 0 leaves them unchanged. To
   * avoid a jump when the speed changes, base_real_ns and base_shown_ns hold the real and the
   * apparent time of the change. clock_changes is a seqlock for these fields: it is odd during
   * an update. */
  uint32_t clock_changes;
  int64_t monotonic_permille;
  int64_t base_real_ns, base_shown_ns;

  /* Counters. */
  uint64_t failed_writes, failed_syncs, delayed, pretended, shortened;
  /* The number of calls that are currently stalled. */
  int32_t waiting;

  /* The delay of each host name lookup (IP addresses are not delayed), and the number of lookups
   * started. path_part does not apply. */
  uint32_t lookup_delay_ms;
  uint64_t lookups;

  /* If n > 0, the nth pread from now fails with read_errno. Counts down to 0. */
  int32_t read_errno;
  int64_t reads_until_failure;
  /* Each read fails with EIO that covers this offset in the file with this inode; 0: no file.
   * path_part does not apply. */
  uint64_t bad_inode;
  int64_t bad_offset;

  /* If n > 0, the process is killed instead of making its nth call from now that writes, syncs,
   * creates a folder, renames or deletes. Counts down to 0. */
  int64_t changes_until_kill;
} kvs_io_faults;

#endif
