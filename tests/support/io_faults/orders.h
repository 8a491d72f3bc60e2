/* The control block of the io_faults library: a file that both the test and the target process
 * map.  The library reads it at every call, so that faults come and go while the process runs.
 * Values are read and written one by one, without a lock: set the details first, and the
 * enabling field last.  All zero: no fault. */
#ifndef KVS_TESTS_IO_FAULTS_ORDERS_H
#define KVS_TESTS_IO_FAULTS_ORDERS_H

#include <stdint.h>

/* Environment variable that names the file; without it the library does nothing. */
#define KVS_IO_FAULTS_ENV "KVS_IO_FAULTS"

enum { KVS_IO_FAULTS_PATH_MAX = 256 };

typedef struct kvs_io_faults {
  /* Only files whose absolute path contains this text; empty: none at all. */
  char path_part[KVS_IO_FAULTS_PATH_MAX];

  /* errno of write, pwrite, writev, pwritev, ftruncate and posix_fallocate; 0: they work. */
  int32_t write_errno;
  /* errno of fsync, fdatasync and sync_file_range; 0: they work. */
  int32_t sync_errno;
  /* How many calls still fail, each of the two kinds; below 0: all. */
  int64_t write_failures_left;
  int64_t sync_failures_left;

  /* Microseconds that each call waits first. */
  uint32_t write_delay_us;
  uint32_t sync_delay_us;
  /* While not 0, writes and syncs do not return: a disk that stalls. */
  int32_t stalled;
  /* If n > 0, the process is killed (SIGKILL) instead of making its nth sync from now. Counts
   * down to 0. */
  int64_t syncs_until_kill;
  /* Not 0: a sync reports success and does nothing.  For controls that have to lose data. */
  int32_t pretend_sync;
  /* Not 0: writes of more than one byte (direct ones: of more than one sector) are cut to half, as
   * POSIX allows. */
  int32_t short_writes;

  /* Nanoseconds added to CLOCK_REALTIME, whatever the path. */
  int64_t wall_offset_ns;
  /* Speed of CLOCK_MONOTONIC and CLOCK_BOOTTIME in thousandths; 0: as they are.  Runs from the
   * two bases, so that a change of speed causes no jump: base_real_ns is the true time of the
   * change and base_shown_ns what the process saw then.  Read together: clock_changes is odd
   * meanwhile. */
  uint32_t clock_changes;
  int64_t monotonic_permille;
  int64_t base_real_ns, base_shown_ns;

  /* Counters. */
  uint64_t failed_writes, failed_syncs, delayed, pretended, shortened;
  /* Calls inside a stall at this moment. */
  int32_t waiting;

  /* Milliseconds that each lookup of a host name takes, whatever the path; IP addresses take
   * none. And how many lookups have begun. */
  uint32_t lookup_delay_ms;
  uint64_t lookups;
} kvs_io_faults;

#endif
