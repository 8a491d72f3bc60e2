// Cases about damaged and missing files.
// Method: change the files of an instance without knowing their format.  The plugin should then
// report CORRUPT, or return what was written.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <optional>

#include <kvstore/sdk/slice.hpp>

#include "log_driver.hpp"
#include "scripts.hpp"
#include "state_driver.hpp"
#include "timed_fault.hpp"

namespace kvstore::check {
namespace {

namespace fs = std::filesystem;
using interpose::Kind;

std::vector<std::string> data_files(const std::string& dir) {
  std::vector<std::string> files;
  for (const auto& e : fs::recursive_directory_iterator(dir)) {
    if (e.is_regular_file() && e.file_size() > 4096) files.push_back(e.path());
  }
  std::sort(files.begin(), files.end());
  return files;
}

void damage(const std::string& path, uint64_t at, Random& random) {
  std::fstream f(path, std::ios::in | std::ios::out | std::ios::binary);
  f.seekp(static_cast<std::streamoff>(at));
  for (int i = 0; i < 16; ++i) f.put(static_cast<char>(random.below(256)));
}

// Changes two bits, so that most letters become other letters.
void flip(const std::string& path, uint64_t at) {
  std::fstream f(path, std::ios::in | std::ios::out | std::ios::binary);
  const int byte = f.seekg(static_cast<std::streamoff>(at)).get();
  f.seekp(static_cast<std::streamoff>(at)).put(static_cast<char>(byte ^ 9));
}

// Returns the file size without trailing zeros, which a plugin may have preallocated.
uint64_t used_bytes(const std::string& path) {
  std::ifstream f(path, std::ios::binary);
  const std::string content(std::istreambuf_iterator<char>(f), {});
  return content.find_last_not_of('\0') + 1;
}

// Damages the large files of `dir` at many offsets, one at a time.
template <typename Detector>
void damage_everywhere(Context& c, const std::string& dir, Detector&& detects_damage) {
  Random random(c.seed);
  const auto files = data_files(dir);
  if (files.empty()) skip("the plugin has no file of more than 4096 bytes");
  allow_fatal();
  // Random damage rarely hits a file's metadata, at both ends of its first block.
  std::vector<uint64_t> flips = {18, 47, 3885};
  for (uint64_t at = 3800; at < 4096; at += 26) flips.push_back(at);
  uint64_t detected = 0;
  for (const std::string& file : files) {
    const uint64_t size = std::max<uint64_t>(used_bytes(file), 17);
    for (size_t i = 0; i < flips.size() + 24; ++i) {
      const std::string copy = c.sub("damaged");
      fs::remove_all(copy);
      fs::copy(dir, copy, fs::copy_options::recursive);
      const std::string name = fs::relative(file, dir);
      const uint64_t at = i < flips.size() ? flips[i] : random.below(size - 16);
      i < flips.size() ? flip(copy + "/" + name, at) : damage(copy + "/" + name, at, random);
      const Step step("with damage to " + name + " at byte " + show(at));
      if (detects_damage(copy)) ++detected;
    }
  }
  KIT_REQUIRE(detected > 0, "the files were damaged at " +
                                show(files.size() * (flips.size() + 24)) +
                                " places in turn, but open and the reads never returned CORRUPT");
}

// Requires OK or CORRUPT, and returns true for CORRUPT.
bool reports_damage(const char* call, kvs_status status, const std::string& message = {}) {
  if (status != KVS_OK) expect_status(call, status, KVS_E_CORRUPT, message);
  return status != KVS_OK;
}

bool open_reports_damage(Context& c, const std::string& dir) {
  std::string message;
  const kvs_status status = try_open(c, dir, 0, &message);
  return reports_damage("open", status, message);
}

// The log in `dir` has the content of `model`, except for some damage.
void damage_log(Context& c, const std::string& dir, const LogModel& model) {
  uint64_t round = 0;
  damage_everywhere(c, dir, [&](const std::string& damaged) {
    if (++round % 2 == 0) {  // an open that fails must not hide the damage from the next one
      const TimedFault fault(damaged, Kind::kSync, 1 + round / 2 % 4, EIO, false);
      try_open(c, damaged, 0);
    }
    if (open_reports_damage(c, damaged)) return true;
    LogDriver found(c, damaged, 0);
    const kvs_log_state s = found.state();
    const Step step("open returned OK");
    expect_equal("the last entry", s.last, model.last());
    expect_equal("hard.term", s.hard.term, model.hard.term);
    expect_equal("hard.voted_for", s.hard.voted_for, model.hard.voted_for);
    std::vector<Entry> got;
    for (uint64_t i = 1; i <= s.last.index; ++i) {
      if (reports_damage("read", found.read(i, 1, 1u << 20, &got))) return true;
      // The host's checksum covers the fields of an entry; the plugin is responsible for its
      // position.
      KIT_REQUIRE(got.size() == 1 && got[0].id.index == i,
                  "read of entry " + show(i) + " returned OK without that entry");
      if (!(got[0] == model.entries[i - 1])) return true;
    }
    return false;
  });
}

void log_damage(Context& c) {
  MirroredLog log(c);
  for (int i = 0; i < 40; ++i) log.append(20, 1, 300, i % 10 == 9);
  log.driver.close();
  damage_log(c, c.sub("log"), log.model);
}

// All data is in files whose tail a crash may leave incomplete.
void log_damage_after_kill(Context& c) {
  MirroredLog log(c);
  for (uint64_t term = 1; term <= 50; ++term) {
    log.vote(term, term % 3 + 1);
    for (int i = 0; i < 3; ++i) log.append(1, term);
  }
  fs::copy(c.sub("log"), c.sub("killed"), fs::copy_options::recursive);
  damage_log(c, c.sub("killed"), log.model);
}

void state_damage(Context& c) {
  MirroredState state(c);
  for (uint64_t i = 0; i < 800; ++i) {
    const size_t bytes = i % 40 == 0 ? 10000 : 300;  // a plugin may store large values separately
    state.write({put("key" + std::to_string(i), make_entry(1, i, bytes).data)}, i % 200 == 199);
  }
  state.driver.close();
  damage_everywhere(c, c.sub("state"), [&](const std::string& dir) {
    if (open_reports_damage(c, dir)) return true;
    StateDriver found(c, dir, 0);
    kvs_view* view = nullptr;
    kvs_status read = found.api().view_open(found.handle(), &view, nullptr);
    if (reports_damage("view_open", read)) return true;
    std::optional<std::string> wrong;
    for (const auto& [key, value] : state.model.tables[0]) {
      std::string got;
      const kvs_slice k = sdk::slice(key);
      read = found.api().view_get(view, 0, &k, sdk::append_to_string, &got, nullptr);
      if (read != KVS_OK) break;
      if (got != value) wrong = key;
    }
    found.api().view_close(view);
    KIT_REQUIRE(!wrong, "view_get(" + show(*wrong) +
                            ") returned OK with a damaged value, expected CORRUPT");
    // Damage may make a key unreachable.  The host detects that by comparing state hashes.
    return read != KVS_E_NOT_FOUND && reports_damage("view_get", read);
  });
}

// Reads everything and returns the first error, if any.
kvs_status read_all(StateDriver& state, uint64_t keys) {
  kvs_view* view = nullptr;
  kvs_status status = state.api().view_open(state.handle(), &view, nullptr);
  if (status != KVS_OK) return status;
  for (uint64_t i = 0; i < keys && status == KVS_OK; ++i) {
    const std::string key = "key" + std::to_string(i);
    const kvs_slice k = sdk::slice(key);
    std::string value;
    status = state.api().view_get(view, 0, &k, sdk::append_to_string, &value, nullptr);
  }
  state.api().view_close(view);
  return status;
}

// True if the process has a shared, writable map of the file.
bool is_shared_memory(const std::string& file) {
  std::ifstream maps("/proc/self/maps");
  for (std::string line; std::getline(maps, line);) {
    if (line.ends_with(file) && line.find(" rw-s ") != line.npos) return true;
  }
  return false;
}

void state_unreadable(Context& c) {
  constexpr uint64_t kKeys = 1000;
  MirroredState state(c);
  for (uint64_t i = 0; i < kKeys; ++i) {
    state.write({put("key" + std::to_string(i), make_entry(1, i, 3000).data)});
  }
  const Step step("reading 3 MB of values after a reopen");
  state.driver.reopen();  // empties the plugin's caches
  expect_ok("view_get", read_all(state.driver, 1));
  {
    TimedFault fault(state.driver.dir(), Kind::kRead, 1, EIO, true);
    const kvs_status status = read_all(state.driver, kKeys);
    if (fault.hits() == 0) skip(kNoFaultHit);
    expect_status("view_get, when a block is unreadable (EIO) and its data is therefore lost,",
                  status, KVS_E_CORRUPT);
  }
  state.driver.reopen();
  expect_ok("view_get", read_all(state.driver, 1));
  for (const std::string& file : data_files(state.driver.dir())) {
    std::error_code error;  // a compaction may have removed the file
    if (!is_shared_memory(file)) fs::resize_file(file, 4096, error);
    KIT_REQUIRE(!error || !fs::exists(file), "cannot truncate " + file + ": " + error.message());
  }
  expect_status("view_get, after the files were truncated,", read_all(state.driver, kKeys),
                KVS_E_CORRUPT);
}

// Removes each file of the log in `dir` in turn.
void lose_each_file(Context& c, const std::string& dir, size_t entries) {
  for (const auto& e : fs::recursive_directory_iterator(dir)) {
    if (!e.is_regular_file() || e.file_size() == 0) continue;
    if (e.path().filename() == KVS_STORAGE_MARKER) continue;
    const Step step("without the file " + fs::relative(e.path(), dir).string());
    const std::string copy = c.sub("copy");
    fs::remove_all(copy);
    fs::copy(dir, copy, fs::copy_options::recursive);
    fs::remove(fs::path(copy) / fs::relative(e.path(), dir));
    const kvs_status status = try_open(c, copy, 0);
    if (status == KVS_E_NOT_FOUND || reports_damage("open", status)) continue;
    std::vector<Entry> got;
    if (reports_damage("read", LogDriver(c, copy, 0).read(1, 1000, 1u << 30, &got))) continue;
    expect_equal("open and read returned OK: the number of entries", got.size(), entries);
  }
}

// Covers the files of a closed log, and those of a process killed after reopening a log.
void lost_files(Context& c) {
  {
    MirroredLog log(c);
    for (int i = 0; i < 30; ++i) log.append(20, 1, 300);
  }
  lose_each_file(c, c.sub("log"), 600);
  LogDriver log(c, c.sub("log"), 0);
  const LogStep step{.sync = true, .entries = {make_entry(1, 601, 300)}};
  expect_ok(describe(step), log.step(step));
  fs::copy(c.sub("log"), c.sub("killed"), fs::copy_options::recursive);
  lose_each_file(c, c.sub("killed"), 601);
}

}  // namespace

void add_damage_cases(Suite& suite) {
  suite.add({
      {"log-damage-is-corrupt",
       "Damage to a closed log is CORRUPT in open or read, and never shortens the log.", kShould,
       kLog | kOnDisk, log_damage},
      {"log-damage-after-a-kill-is-corrupt",
       "Damage to the synced part of a log that was not closed is CORRUPT too.", kShould,
       kLog | kOnDisk, log_damage_after_kill},
      {"log-lost-files-are-noticed",
       "A missing file is NOT_FOUND or CORRUPT, and never shortens the log.", kShould,
       kLog | kOnDisk, lost_files},
      {"state-damage-is-corrupt", "A damaged value is CORRUPT, and is never delivered.", kShould,
       kState | kOnDisk, state_damage},
      {"state-unreadable-is-corrupt",
       "Unreadable blocks, and files that are truncated while open, are CORRUPT and cause no "
       "crash.",
       kShould, kState | kOnDisk, state_unreadable},
  });
}

}  // namespace kvstore::check
