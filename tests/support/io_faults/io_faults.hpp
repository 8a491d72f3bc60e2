// Controls the io_faults library in one process: failing, slow, stalled and lying disks, wrong
// clocks.
//
//   test::IoFaults faults(dir / "node1.faults");
//   node.set_environment("LD_PRELOAD", faults.library());
//   node.set_environment("KVS_IO_FAULTS", faults.file());
//   ...
//   faults.aim_at(node.data_dir());
//   faults.stall(true);
//
// One file per process; it survives restarts of the process.  Set from one thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <string>

#include "control.h"

namespace kvstore::test {

// Returns a name of the library for LD_PRELOAD, which cannot take a path with a space.  The name is
// valid until this process ends.
std::string preload_name(const std::string& library);

class IoFaults {
 public:
  // Creates the file with no faults set. Throws std::runtime_error on failure.
  explicit IoFaults(std::filesystem::path file);
  ~IoFaults();
  IoFaults(const IoFaults&) = delete;
  IoFaults& operator=(const IoFaults&) = delete;

  static std::string library();
  std::string file() const { return file_.string(); }

  // Selects the files that disk faults affect.
  void aim_at(const std::filesystem::path& part);
  void fail_syncs(int error, int64_t count);
  void fail_writes(int error, int64_t count);
  // Fails the nth pread from now. 0 disables this.
  void fail_read(int error, int64_t nth) {
    set(control_->read_errno, error);
    set(control_->reads_until_failure, nth);
  }
  void stall(bool on) { set(control_->stalled, on ? 1 : 0); }
  void pretend_syncs(bool on) { set(control_->pretend_sync, on ? 1 : 0); }
  void shorten_writes(bool on) { set(control_->short_writes, on ? 1 : 0); }
  // Kills the process (SIGKILL) at its nth sync from now, before it syncs. 0 disables this.
  void kill_at_sync(int64_t nth) { set(control_->syncs_until_kill, nth); }
  void delay_syncs(std::chrono::microseconds delay);
  // Delays each host name lookup by `time`, until clear().
  void delay_lookups(std::chrono::milliseconds time) {
    set(control_->lookup_delay_ms, time.count());
  }
  // Sets the offset of the wall clock from the real time.
  void set_wall_offset(std::chrono::nanoseconds offset);
  // From now on the monotonic clock runs this fast: 2000 is double speed.
  void set_speed(int64_t permille);
  // Clears all disk and clock faults, but not the counters. The monotonic clock keeps its offset,
  // so that it never goes back.
  void clear();

  const kvs_io_faults& seen() const { return *control_; }
  // The number of calls that are currently stalled.
  int waiting() const { return __atomic_load_n(&control_->waiting, __ATOMIC_ACQUIRE); }

 private:
  template <typename T, typename V>
  static void set(T& field, V value) {
    __atomic_store_n(&field, static_cast<T>(value), __ATOMIC_RELEASE);
  }

  std::filesystem::path file_;
  kvs_io_faults* control_ = nullptr;
};

}  // namespace kvstore::test
