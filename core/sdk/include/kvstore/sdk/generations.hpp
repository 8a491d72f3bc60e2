// Database generations in a data directory, and the pointer to the current one.
//
//   <data_dir>/CURRENT                  the name of the current generation
//   <data_dir>/<engine>-000001/ ...     one database each
//
// A restore builds a new generation alongside the current one and then switches the pointer.  A
// crash leaves the old or the new state, never a mixture.  All other generations are garbage.
// Databases are never renamed: SQLite would replay a leftover write-ahead log, and LevelDB keeps
// absolute paths.
//
// - To create an instance or stage a restore: create(), and fill the database.
// - To make it current: sync the database, keep() its directory, set_current(), and discard() the
//   directory of the previous generation.
// - To open an instance: current(), open(), then remove_others().
#pragma once

#include <atomic>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <string>

#include <kvstore/sdk/file.hpp>
#include <kvstore/sdk/guard.hpp>

namespace kvstore::sdk {

// The directory of one generation.  The destructor removes it recursively unless it is kept.
// Declare it before any object that has files open in it.  keep() and discard() are thread-safe.
class GenerationDir {
 public:
  GenerationDir(uint64_t number, std::string path) : number_(number), path_(std::move(path)) {}
  GenerationDir(GenerationDir&& other) noexcept
      : number_(other.number_),
        path_(std::move(other.path_)),
        discard_(other.discard_.exchange(false)) {}
  GenerationDir& operator=(GenerationDir&&) = delete;
  ~GenerationDir() {
    if (!discard_.load()) return;
    // Whatever is left over is removed as garbage at the next open.
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }

  uint64_t number() const { return number_; }
  const std::string& path() const { return path_; }
  void keep() { discard_.store(false); }
  void discard() { discard_.store(true); }

 private:
  uint64_t number_;
  std::string path_;
  std::atomic<bool> discard_{false};
};

// Reserves disk space for the commit of a staged database, so that a full disk is detected earlier.
// The host can survive a failed restore, but not a failed commit.
class CommitSpace {
 public:
  // Throws NO_SPACE if the space cannot be reserved.
  explicit CommitSpace(const GenerationDir& dir) : path_(dir.path() + "/commit-space") {
    constexpr off_t kBytes = 1 << 20;
    const Fd fd(::open(path_.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0644));
    // Some file systems do not support preallocation.
    if (fd.get() < 0 || (::fallocate(fd.get(), 0, 0, kBytes) != 0 && is_out_of_space(errno))) {
      throw system_error("create", path_, errno);
    }
  }
  // Call it when the commit begins.
  void release() { ::unlink(path_.c_str()); }

 private:
  const std::string path_;
};

// Concurrency: create() is thread-safe; other methods require external synchronization.
class Generations {
 public:
  Generations(std::string data_dir, const std::string& engine)
      : data_dir_(std::move(data_dir)), prefix_(engine + "-") {
    for (const auto& entry : std::filesystem::directory_iterator(data_dir_)) {
      uint64_t number = number_of(entry.path().filename().string());
      if (number > newest_) newest_ = number;
    }
  }

  // Returns the directory of an existing generation, which is kept by default.
  GenerationDir open(uint64_t number) const { return GenerationDir(number, path(number)); }

  // Creates a directory with an unused number.  It is discarded unless keep() is called.
  GenerationDir create() {
    const uint64_t number = ++newest_;
    GenerationDir dir(number, path(number));
    dir.discard();
    create_dirs(dir.path());
    return dir;
  }

  // Returns the current generation, or 0 if none was set.  Throws CORRUPT if it is missing.
  uint64_t current() const {
    std::optional<std::string> text = read_file(data_dir_ + "/CURRENT");
    if (!text.has_value()) return 0;
    if (!text->empty() && text->back() == '\n') text->pop_back();
    uint64_t number = number_of(*text);
    if (number == 0) throw Error(KVS_E_CORRUPT, data_dir_ + "/CURRENT is damaged");
    if (!std::filesystem::is_directory(path(number))) {
      throw Error(KVS_E_CORRUPT, data_dir_ + "/CURRENT names " + *text + ", which is missing");
    }
    return number;
  }

  // Like current(), for KVS_STORAGE_SALVAGE.  Without CURRENT, a single generation must be it.
  uint64_t current_or_only() const {
    uint64_t count = 0;
    for (const auto& entry : std::filesystem::directory_iterator(data_dir_))
      count += number_of(entry.path().filename().string()) != 0 ? 1U : 0U;
    return count == 1 ? newest_.load() : current();
  }

  void check_files() const { require_file(data_dir_ + "/CURRENT"); }

  // Makes a generation current, atomically and durably.  Its database must be durable.
  void set_current(uint64_t number) {
    write_file_durably(data_dir_, "CURRENT", name(number) + "\n");
  }

  // Removes every generation's directory but `keep` (0: all).  Call at open, with the instance
  // locked.
  void remove_others(uint64_t keep) {
    for (const auto& entry : std::filesystem::directory_iterator(data_dir_)) {
      uint64_t number = number_of(entry.path().filename().string());
      if (number != 0 && number != keep) std::filesystem::remove_all(entry.path());
    }
  }

 private:
  std::string path(uint64_t number) const { return data_dir_ + "/" + name(number); }

  std::string name(uint64_t number) const {
    char digits[32];
    std::snprintf(digits, sizeof digits, "%06llu", static_cast<unsigned long long>(number));
    return prefix_ + digits;
  }

  // Returns 0 if `text` is not the name of a generation.
  uint64_t number_of(const std::string& text) const {
    if (text.size() <= prefix_.size() || text.size() > prefix_.size() + 18 ||
        text.compare(0, prefix_.size(), prefix_) != 0) {
      return 0;
    }
    uint64_t number = 0;
    for (char c : text.substr(prefix_.size())) {
      if (c < '0' || c > '9') return 0;
      number = number * 10 + static_cast<uint64_t>(c - '0');
    }
    return number;
  }

  std::string data_dir_;
  std::string prefix_;
  std::atomic<uint64_t> newest_{0};
};

}  // namespace kvstore::sdk
