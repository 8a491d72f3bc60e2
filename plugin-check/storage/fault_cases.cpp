// Cases about disks that fail.
// Method: system calls fail on schedule (interpose.hpp), or files are damaged while the instance is
// closed; then the statuses, the latch and what a reopen finds are checked.
#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <optional>

#include <kvstore/sdk/slice.hpp>

#include "interpose.hpp"
#include "log_driver.hpp"
#include "scripts.hpp"
#include "state_driver.hpp"

namespace kvstore::check {
namespace {

namespace fs = std::filesystem;
using interpose::Fault;
using interpose::Kind;

struct Plan {
  Kind kind;
  int sys_errno;
  kvs_status expected;

  bool may_repeat() const { return sys_errno == ENOSPC; }
};
const Plan kPlans[] = {{Kind::kSync, EIO, KVS_E_IO},
                       {Kind::kWrite, EIO, KVS_E_IO},
                       {Kind::kWrite, ENOSPC, KVS_E_NO_SPACE}};

LogStep one_entry(uint64_t index) {
  LogStep step;
  step.sync = true;
  step.entries = {make_entry(1, index, 200)};
  return step;
}

// One call fails and the disk recovers. The instance must stay failed.
void log_failure_latches(Context& c) {
  int round = 0;
  for (const Plan& plan : kPlans) {
    MirroredLog log(c, "log" + std::to_string(round++));
    log.append(10, 1);
    std::string message;
    {
      const Fault fault(log.driver.dir(), plan.kind, 1, plan.sys_errno, plan.may_repeat());
      KIT_STATUS(plan.expected, log.driver.step(one_entry(11), &message));
      KIT_CHECK((fault.hits() == 1 || plan.may_repeat()) && !message.empty());
    }
    for (int i = 0; i < 5; ++i) {
      KIT_STATUS(plan.expected, log.driver.step(one_entry(11), &message));
      KIT_STATUS(plan.expected, log.driver.step(one_entry(12), &message));
    }
    LogStep reset;
    reset.kind = LogStep::kReset;
    reset.id = {5, 100};
    KIT_STATUS(plan.expected, log.driver.step(reset));
    log.driver.reopen();
    const LogModel found = log.driver.contents();
    KIT_REQUIRE(found.last().index == 10 || found.last().index == 11,
                "an acknowledged entry is lost");
  }
}

void state_failure_latches(Context& c) {
  int round = 0;
  for (const Plan& plan : kPlans) {
    MirroredState state(c, "state" + std::to_string(round++));
    state.write({put("a", "1")}, true);
    const Batch next{{put("b", "2")}, {1, 2}, "", true};
    {
      const Fault fault(state.driver.dir(), plan.kind, 1, plan.sys_errno, plan.may_repeat());
      KIT_STATUS(plan.expected, state.driver.write(next));
    }
    KIT_STATUS(plan.expected, state.driver.write(next));
    kvs_log_id durable{};
    KIT_STATUS(plan.expected, state.driver.api().sync(state.driver.handle(), &durable, nullptr));
    state.driver.reopen();
    const StateModel found = state.driver.contents();
    KIT_CHECK(found.tables[0].at("a") == "1" && found.applied.index <= 2);
    KIT_CHECK((found.applied.index == 2) == (found.tables[0].count("b") == 1));
  }
}

// The disk is full during the write, but has space again when the plugin checks.
void log_full_for_a_moment(Context& c) {
  MirroredLog log(c);
  const Fault fault(log.driver.dir(), Kind::kWrite, 1, ENOSPC, false);
  KIT_STATUS(KVS_OK, log.driver.step(one_entry(1)));
}

// Makes each file in turn temporarily unable to grow. Together, the batches grow all files.
void state_waits_for_space(Context& c) {
  std::vector<std::string> files;
  {
    const StateDriver state(c);
    for (const auto& e : fs::recursive_directory_iterator(c.sub("state"))) {
      if (e.is_regular_file()) files.push_back(e.path());
    }
  }
  const Batch small{{put("a", "v")}, {1, 1}, "", true};
  const Batch large{{put("a", std::string(20u << 20, 'v'))}, {1, 2}, "", true};
  uint64_t hits = 0;
  for (const std::string& file : files) {
    fs::remove_all(c.sub("state"));
    StateDriver state(c);
    const interpose::FullDisk full;
    const Fault fault(file, Kind::kWrite, 1, ENOSPC, false);
    for (const Batch* batch : {&small, &large}) {
      const kvs_status status = state.write(*batch);
      KIT_REQUIRE(status == KVS_OK, file + ": " + status_name(status));
    }
    hits += fault.hits();
  }
  KIT_CHECK(hits > 0);
}

void state_sync_failure(Context& c) {
  MirroredState state(c);
  state.write({put("a", "1")});
  kvs_log_id durable{};
  {
    const Fault fault(state.driver.dir(), Kind::kSync, 1, EIO, false);
    KIT_STATUS(KVS_E_IO, state.driver.api().sync(state.driver.handle(), &durable, nullptr));
  }
  KIT_STATUS(KVS_E_IO, state.driver.api().sync(state.driver.handle(), &durable, nullptr));
  KIT_STATUS(KVS_E_IO, state.driver.write({{put("b", "2")}, {1, 2}, "", false}));
}

// Fails the n-th call of an open: that open may fail, the next one finds everything.
template <bool killed>
void open_fault_loop(Context& c) {
  { MirroredLog(c).append(20, 1); }
  const LogModel before = LogDriver(c).contents();
  if (killed) {
    const LogDriver open(c);
    fs::copy(c.sub("log"), c.sub("killed"), fs::copy_options::recursive);
  }
  std::vector<Plan> plans(std::begin(kPlans), std::end(kPlans));
  plans.push_back({Kind::kRead, EIO, KVS_E_IO});
  for (const Plan& plan : plans) {
    uint64_t hits = 1;
    for (uint64_t n = 1; hits > 0; ++n) {
      if (killed) {
        fs::remove_all(c.sub("log"));
        fs::copy(c.sub("killed"), c.sub("log"), fs::copy_options::recursive);
      }
      {
        const Fault fault(c.sub("log"), plan.kind, n, plan.sys_errno, plan.may_repeat());
        kvs_log* log = nullptr;
        if (open_log(c.plugin, c.sub("log"), c.config, 0, &log) == KVS_OK) c.plugin.log->close(log);
        hits = fault.hits();
      }
      const LogModel found = LogDriver(c, "log", 0).contents();
      const std::string wrong = difference(before, found, before.base.index);
      KIT_REQUIRE(wrong.empty(), "n=" + std::to_string(n) + ": " + wrong);
    }
  }
}

// Fails the n-th call for n = 1, 2, ...: whatever the call belonged to, nothing acknowledged may be
// lost.
void log_fault_loop(Context& c) {
  for (const Plan& plan : kPlans) {
    for (uint64_t n = 1; n <= 60; n += 1 + n / 6) {
      const std::string dir = c.sub("log");
      fs::remove_all(dir);
      uint64_t done = 0;
      uint64_t synced = 0;
      {
        LogDriver log(c);
        LogScript script(c.seed + n, true);
        const Fault fault(dir, plan.kind, n, plan.sys_errno, true);
        for (int i = 0; i < 80; ++i) {
          const LogStep step = script.next();
          if (log.step(step) != KVS_OK) break;
          ++done;
          if (step.durable_on_return()) synced = done;
        }
        log.close();
      }
      LogDriver log(c, "log", 0);
      const std::string wrong =
          verify_recovered_log(c.seed + n, true, done, synced, log.contents());
      KIT_REQUIRE(wrong.empty(), "n=" + std::to_string(n) + ": " + wrong);
    }
  }
}

void state_fault_loop(Context& c) {
  for (const Plan& plan : kPlans) {
    for (uint64_t n = 1; n <= 60; n += 1 + n / 6) {
      const std::string dir = c.sub("state");
      fs::remove_all(dir);
      uint64_t done = 0;
      uint64_t synced = 0;
      {
        StateDriver state(c);
        StateScript script(c.seed + n);
        const Fault fault(dir, plan.kind, n, plan.sys_errno, true);
        for (int i = 0; i < 80; ++i) {
          const Batch batch = script.next();
          if (state.write(batch) != KVS_OK) break;
          done = batch.at.index;
          if (batch.sync) synced = done;
        }
        state.close();
      }
      StateDriver state(c, "state", 0);
      const std::string wrong = verify_recovered_state(c.seed + n, done, synced, state.contents());
      KIT_REQUIRE(wrong.empty(), "n=" + std::to_string(n) + ": " + wrong);
    }
  }
}

// A restore that fails leaves the old state in use, unless it failed during the switch itself.
void restore_fault_loop(Context& c) {
  for (const Plan& plan : kPlans) {
    for (uint64_t n = 1; n <= 24; ++n) {
      fs::remove_all(c.sub("state"));
      MirroredState state(c);
      state.write({put("old", "1")}, true, "m");
      const StateModel before = state.model;
      kvs_status status = KVS_OK;
      {
        const Fault fault(state.driver.dir(), plan.kind, n, plan.sys_errno, plan.may_repeat());
        kvs_restore* restore = nullptr;
        status = state.driver.api().restore_begin(state.driver.handle(), &restore, nullptr);
        const kvs_pair pair{{reinterpret_cast<const uint8_t*>("k"), 1},
                            {reinterpret_cast<const uint8_t*>("v"), 1}};
        if (status == KVS_OK) {
          status = state.driver.api().restore_put(restore, 0, &pair, 1, nullptr);
          kvs_applied applied{};
          applied.struct_size = sizeof applied;
          applied.at = {2, 50};
          if (status == KVS_OK) {
            status = state.driver.api().restore_commit(restore, &applied, nullptr);
          } else {
            state.driver.api().restore_abort(restore);
          }
        }
      }
      state.driver.reopen();
      const StateModel found = state.driver.contents();
      const bool is_new =
          found.applied.index == 50 && found.tables[0] == StateModel::Table{{"k", "v"}};
      const bool is_old = difference(before, found).empty();
      KIT_REQUIRE(is_new || is_old,
                  "n=" + std::to_string(n) + ": neither the old nor the new state");
      KIT_REQUIRE(status != KVS_OK || is_new, "a committed restore is lost");
    }
  }
}

// ---- damage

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
  KIT_CHECK(!files.empty());
  // Random damage rarely hits a file's metadata, at both ends of its first block.
  std::vector<uint64_t> flips = {18, 47, 3885};  // SQLite: two version fields, a key's type
  for (uint64_t at = 3800; at < 4096; at += 26) flips.push_back(at);
  uint64_t detected = 0;
  for (const std::string& file : files) {
    const uint64_t size = std::max<uint64_t>(used_bytes(file), 17);
    for (size_t i = 0; i < flips.size() + 24; ++i) {
      const std::string copy = c.sub("damaged");
      fs::remove_all(copy);
      fs::copy(dir, copy, fs::copy_options::recursive);
      const std::string path = copy + "/" + fs::relative(file, dir).string();
      if (i < flips.size()) {
        flip(path, flips[i]);
      } else {
        damage(path, random.below(size - 16), random);
      }
      if (detects_damage(copy)) ++detected;
    }
  }
  KIT_REQUIRE(detected > 0, "no damage was ever noticed");
}

// The log in `dir` has the content of `model`, except for some damage.
void damage_log(Context& c, const std::string& dir, const LogModel& model) {
  uint64_t round = 0;
  damage_everywhere(c, dir, [&](const std::string& damaged) {
    kvs_log* handle = nullptr;
    if (++round % 2 == 0) {  // an open that fails must not hide the damage from the next one
      const Fault fault(damaged, Kind::kSync, 1 + round / 2 % 4, EIO, false);
      if (open_log(c.plugin, damaged, c.config, 0, &handle) == KVS_OK) c.plugin.log->close(handle);
    }
    std::string message;
    const kvs_status status = open_log(c.plugin, damaged, c.config, 0, &handle, &message);
    if (status != KVS_OK) {
      KIT_REQUIRE(status == KVS_E_CORRUPT,
                  "open of a damaged log: " + status_name(status) + ": " + message);
      return true;
    }
    c.plugin.log->close(handle);
    LogDriver found(c, damaged, 0);
    const kvs_log_state s = found.state();
    KIT_REQUIRE(s.last == model.last(), "damage shortened the log silently");
    KIT_REQUIRE(s.hard.term == model.hard.term && s.hard.voted_for == model.hard.voted_for,
                "damage took a vote away silently");
    std::vector<Entry> got;
    for (uint64_t i = 1; i <= s.last.index; ++i) {
      const kvs_status read = found.read(i, 1, 1u << 20, &got);
      if (read != KVS_OK) {
        KIT_REQUIRE(read == KVS_E_CORRUPT, "read of a damaged entry: " + status_name(read));
        return true;
      }
      // The core's checksum covers the fields of an entry; the plugin is responsible for its
      // position.
      KIT_CHECK(got.size() == 1 && got[0].id.index == i);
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
    kvs_state* handle = nullptr;
    const kvs_status status = open_state(c.plugin, dir, c.config, 0, &handle);
    if (status != KVS_OK) {
      KIT_REQUIRE(status == KVS_E_CORRUPT, "open of a damaged state: " + status_name(status));
      return true;
    }
    c.plugin.state->close(handle);
    StateDriver found(c, dir, 0);
    kvs_view* view = nullptr;
    kvs_status read = found.api().view_open(found.handle(), &view, nullptr);
    if (read != KVS_OK) {
      KIT_REQUIRE(read == KVS_E_CORRUPT, "view_open on a damaged state: " + status_name(read));
      return true;
    }
    std::optional<std::string> wrong;
    for (const auto& [key, value] : state.model.tables[0]) {
      std::string got;
      const kvs_slice k = sdk::slice(key);
      read = found.api().view_get(view, 0, &k, sdk::append_to_string, &got, nullptr);
      if (read != KVS_OK) break;
      if (got != value) wrong = key;
    }
    found.api().view_close(view);
    KIT_REQUIRE(!wrong.has_value(), "a damaged value was served as valid");
    // Damage may make a key unreachable. The core detects that by comparing state hashes.
    KIT_REQUIRE(read == KVS_OK || read == KVS_E_CORRUPT || read == KVS_E_NOT_FOUND,
                status_name(read));
    return read == KVS_E_CORRUPT;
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

void state_unreadable(Context& c) {
  constexpr uint64_t kKeys = 1000;
  MirroredState state(c);
  for (uint64_t i = 0; i < kKeys; ++i) {
    state.write({put("key" + std::to_string(i), make_entry(1, i, 3000).data)});
  }
  state.driver.reopen();  // force reads from disk
  KIT_STATUS(KVS_OK, read_all(state.driver, 1));
  {
    const Fault fault(state.driver.dir(), Kind::kRead, 1, EIO, true);
    KIT_STATUS(KVS_E_CORRUPT, read_all(state.driver, kKeys));
    KIT_CHECK(fault.hits() > 0);
  }
  state.driver.reopen();
  KIT_STATUS(KVS_OK, read_all(state.driver, 1));
  for (const std::string& file : data_files(state.driver.dir())) {
    const bool made_anew = file.ends_with("-shm");  // SQLite's index of its write-ahead file
    if (!made_anew) fs::resize_file(file, 4096);
  }
  KIT_STATUS(KVS_E_CORRUPT, read_all(state.driver, kKeys));
}

// Removes each file of the log in `dir` in turn.
void lose_each_file(Context& c, const std::string& dir, size_t entries) {
  for (const auto& e : fs::recursive_directory_iterator(dir)) {
    if (!e.is_regular_file() || e.file_size() == 0) continue;
    const std::string copy = c.sub("copy");
    fs::remove_all(copy);
    fs::copy(dir, copy, fs::copy_options::recursive);
    fs::remove(fs::path(copy) / fs::relative(e.path(), dir));
    kvs_log* handle = nullptr;
    const kvs_status status = open_log(c.plugin, copy, c.config, 0, &handle);
    if (status != KVS_OK) {
      KIT_REQUIRE(status == KVS_E_CORRUPT || status == KVS_E_NOT_FOUND,
                  "open without " + e.path().filename().string() + ": " + status_name(status));
      continue;
    }
    c.plugin.log->close(handle);
    LogDriver found(c, copy, 0);
    std::vector<Entry> got;
    const kvs_status read = found.read(1, 1000, 1u << 30, &got);
    KIT_REQUIRE(read == KVS_E_CORRUPT || (read == KVS_OK && got.size() == entries),
                "entries are lost silently without " + e.path().filename().string());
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
  LogStep step;
  step.sync = true;
  step.entries = {make_entry(1, 601, 300)};
  KIT_STATUS(KVS_OK, log.step(step));
  fs::copy(c.sub("log"), c.sub("killed"), fs::copy_options::recursive);
  lose_each_file(c, c.sub("killed"), 601);
}

}  // namespace

void add_fault_cases(Suite& suite) {
  suite.add({
      {"log-failure-latches",
       "After one failed write or sync every later write fails; reopen heals.", kMust,
       kLog | kOnDisk, log_failure_latches},
      {"state-failure-latches",
       "After one failed write or sync every later one fails; reopen heals.", kMust,
       kState | kOnDisk, state_failure_latches},
      {"log-survives-a-briefly-full-disk", "A write is repeated when the disk has space again.",
       kMust, kLog | kOnDisk, log_full_for_a_moment},
      {"state-waits-for-space", "A write waits for a full disk, whichever file has to grow.", kMust,
       kState | kOnDisk, state_waits_for_space},
      {"state-sync-failure-latches", "A failed sync() is reported and latched.", kMust,
       kState | kOnDisk, state_sync_failure},
      {"open-fault-loop", "After an open fails at the n-th call, the next open finds all data.",
       kMust, kLog | kOnDisk, open_fault_loop<false>},
      {"open-fault-loop-after-a-kill", "The same for a log that was not closed.", kMust,
       kLog | kOnDisk, open_fault_loop<true>},
      {"log-fault-loop", "Failing the n-th call loses nothing acknowledged, for many n.", kMust,
       kLog | kOnDisk, log_fault_loop},
      {"state-fault-loop", "Failing the n-th call leaves the state of some write, for many n.",
       kMust, kState | kOnDisk, state_fault_loop},
      {"restore-fault-loop", "A restore failing at the n-th call leaves the old or the new state.",
       kMust, kState | kOnDisk, restore_fault_loop},
      {"log-damage-is-corrupt", "Damaged files are CORRUPT at open or read, never a shorter log.",
       kMust, kLog | kOnDisk, log_damage},
      {"log-damage-after-a-kill-is-corrupt",
       "Damage to a log that was not closed is CORRUPT, never a shorter log.", kMust,
       kLog | kOnDisk, log_damage_after_kill},
      {"state-damage-is-corrupt", "Damaged files are CORRUPT; a damaged value is never served.",
       kMust, kState | kOnDisk, state_damage},
      {"state-unreadable-is-corrupt",
       "Unreadable blocks and files truncated while open are CORRUPT and cause no crash.", kMust,
       kState | kOnDisk, state_unreadable},
      {"log-lost-files-are-noticed", "A missing file never makes the log shorter silently.", kMust,
       kLog | kOnDisk, lost_files},
  });
}

}  // namespace kvstore::check
