// Cases for states that collect writes in memory and store them later.
// Method: workloads that cross the limits of the buffers, compared with the model.
#include <algorithm>
#include <atomic>
#include <cerrno>
#include <deque>
#include <future>
#include <memory>

#include "interpose.hpp"
#include "scripts.hpp"
#include "state_driver.hpp"

namespace kvstore::conformance {
namespace {

constexpr const char* kLevelDb = "kvstore.storage-leveldb";

std::string short_key(Random& random) {
  std::string key(random.below(5), '\0');
  for (char& byte : key) byte = "\0ab\xff"[random.below(4)];
  return key;
}

// A view with a random iterator, and the pairs that they must return.
class OpenScan {
 public:
  OpenScan(MirroredState& state, Random& random)
      : scan_{.table = static_cast<uint32_t>(random.below(2)),
              .lower = random.chance(50) ? "" : short_key(random),
              .upper = random.chance(50) ? "" : short_key(random),
              .reverse = random.chance(50),
              .cap = 3},
        table_(state.model.tables[scan_.table]),
        view_(state.driver.api(), state.driver.handle()),
        iter_(state.driver.api(), view_.handle(), scan_) {
    for (const auto& [key, value] : table_) {
      if (key >= scan_.lower && (scan_.upper.empty() || key < scan_.upper))
        pairs_.emplace_back(key, value);
    }
    if (scan_.reverse) std::ranges::reverse(pairs_);
    next_ = pairs_.begin();
  }

  void step(Random& random) {
    const std::string key = short_key(random);
    const std::optional<std::string> value = view_.get(key, scan_.table);
    KIT_CHECK(table_.contains(key) ? value == table_.at(key) : !value);
    if (random.chance(25)) {
      iter_.seek(key);
      next_ = std::ranges::find_if(pairs_, [&](const auto& pair) {
        return scan_.reverse ? pair.first <= key : pair.first >= key;
      });
    }
    Pairs found;
    KIT_CHECK(iter_.next(&found) == (next_ != pairs_.end()));
    for (const auto& pair : found) KIT_CHECK(next_ != pairs_.end() && pair == *next_++);
  }

 private:
  const Scan scan_;
  const StateModel::Table table_;
  ViewDriver view_;
  IterDriver iter_;
  Pairs pairs_;
  Pairs::iterator next_;
};

Op short_op(Random& random) {
  const auto table = static_cast<uint32_t>(random.below(2));
  const std::string key = short_key(random);
  if (random.chance(1)) return del_range(key, short_key(random), table);
  if (random.chance(3)) return del_range(key, key + "b", table);
  if (random.chance(20)) return del(key, table);
  return put(key, make_entry(1, random.below(1000), random.below(600)).data, table);
}

void random_iterators(Context& c) {
  MirroredState state(c);
  Random random(c.seed);
  std::array<std::unique_ptr<OpenScan>, 6> scans;
  for (int i = 0; i < 3000; ++i) {
    state.write({short_op(random), short_op(random), short_op(random)}, random.chance(1));
    for (std::unique_ptr<OpenScan>& scan : scans) {
      if (!scan || random.chance(2)) scan = std::make_unique<OpenScan>(state, random);
      scan->step(random);
    }
  }
  state.check();
}

// Each burst of writes ends with a sync.  Long bursts fill the buffers, and short ones do not.
void crash_in_bursts(Context& c) {
  struct Image {
    std::string dir;
    uint64_t synced;
  };
  std::vector<Image> images;
  StateScript script(c.seed);
  {
    std::atomic<uint64_t> synced = 0;
    Random random(c.seed + 1);
    const auto add = [&] {
      images.push_back({c.sub("image" + std::to_string(images.size())), synced});
      return images.back().dir;
    };
    interpose::Recorder recorder(c.sub("state"));
    StateDriver state(c);
    for (const int writes : {2, 30, 1, 2, 60, 15, 1, 30, 2, 15, 15, 1}) {
      recorder.set_hook([&] {
        if (random.chance(3)) recorder.kill_image(add());
        if (random.chance(3)) recorder.torn_image(add(), random.below(1000));
      });
      for (int i = 0; i < writes; ++i) {
        Batch batch = script.next();
        batch.sync = false;
        KIT_STATUS(KVS_OK, state.write(batch));
      }
      synced = state.sync().index;
      recorder.set_hook(nullptr);
      recorder.power_image(add());
    }
  }
  for (const auto& [dir, synced] : images) {
    const std::string wrong = verify_recovered_state(c.seed, script.model().applied.index, synced,
                                                     StateDriver(c, dir, 0).contents());
    KIT_CHECK_MSG(wrong.empty(), dir + ": " + wrong);
  }
}

void many_ranges_are_flushed(Context& c) {
  c.config = "{}";  // buffers that this case cannot fill
  const interpose::Recorder recorder(c.sub("state"));
  MirroredState state(c);
  for (int i = 1000; i < 1300; ++i) {
    const std::string key = std::to_string(i);
    state.write({put(key, "stays"), put(std::to_string(i + 100) + "a", "goes"),
                 del_range(key + "a", key + "b")});
  }
  state.check();
  // The second flush has started, so the first one is complete.
  recorder.kill_image(c.sub("killed"));
  KIT_CHECK(StateDriver(c, "killed", 0).contents().applied.index >= 128);
  state.check_after_reopen();
}

void pinned_memory_is_limited(Context& c) {
  MirroredState state(c);
  const kvs_state_api& api = state.driver.api();
  const auto open_view = [&] {
    kvs_view* view = nullptr;
    const kvs_status status = api.view_open(state.driver.handle(), &view, nullptr);
    if (status == KVS_OK) api.view_close(view);
    return status;
  };
  const std::string large(8u << 20, 'v');
  std::deque<ViewDriver> views;
  while (std::async(std::launch::async, open_view).get() == KVS_OK) {
    KIT_CHECK_MSG(views.size() < 40, "views keep more than 320 MiB");
    state.write({put("k", large), put("k", std::to_string(views.size()))}, true);
    views.emplace_back(api, state.driver.handle());  // the writer has no limit
  }
  KIT_STATUS(KVS_E_BUSY, std::async(std::launch::async, open_view).get());
  KIT_CHECK(views.size() > 30 && views.front().get("k") == "0");
  views.pop_front();
  KIT_STATUS(KVS_OK, std::async(std::launch::async, open_view).get());
}

void read_error_in_deleted_range(Context& c) {
  MirroredState state(c);
  state.write({put("a", std::string(10000, 'v')), put("b", "in a cached block"), put("c", "")});
  state.driver.reopen();
  state.write({put("m", "in the memtable")}, true);
  state.write({del_range("a", "z")});
  ViewDriver view(state.driver.api(), state.driver.handle());
  const interpose::Fault fault(state.driver.dir(), interpose::Kind::kRead, 1, EIO, true);
  std::string failure;
  try {
    view.scan({.lower = "", .upper = "", .reverse = true});
  } catch (const Failure& e) {
    failure = e.what();
  }
  KIT_CHECK_MSG(failure.find("CORRUPT") != std::string::npos, "not CORRUPT: " + failure);
}

void restore_drops_buffered_writes(Context& c) {
  MirroredState state(c);
  state.write({put("old", "1")});
  RestoreDriver restore(state.driver);
  restore.put(0, {{"new", "2"}});
  const interpose::Fault fault(state.driver.dir() + "/leveldb-000001", interpose::Kind::kWrite, 1,
                               ENOSPC, true);
  KIT_STATUS(KVS_OK, restore.commit({1, 10}, ""));
  state.model.apply({{del("old"), put("new", "2")}, {1, 10}, "", false});
  KIT_CHECK(state.driver.sync().index == 10);
  state.check_after_reopen();
}

// A large range deletion needs a redo record, which shares a block with the last pairs.
void redo_record_is_small(Context& c) {
  c.config = R"({"compression": "none", "block_cache_bytes": 65536})";
  MirroredState state(c);
  for (int i = 0; i < 3000; ++i) state.write({put(std::string(1000, 'k') + std::to_string(i), "")});
  state.driver.sync();
  for (int i = 0; i < 3000; ++i) state.write({put(std::to_string(i), std::string(1000, 'v'))});
  state.write({del_range("k", "l"), put("k", "stays")});
  state.check_after_reopen();
  ViewDriver view(state.driver.api(), state.driver.handle());
  for (int i = 0; i < 3000; ++i) view.get(std::to_string(i));  // evicts what the open has read
  const uint64_t before = interpose::bytes_read();
  KIT_CHECK(view.scan({.table = 1, .lower = "", .upper = ""}).empty());
  const uint64_t bytes = interpose::bytes_read() - before;
  KIT_CHECK_MSG(bytes < 100'000, "an empty scan read " + std::to_string(bytes) + " bytes");
}

}  // namespace

std::vector<Case> buffer_cases() {
  return {
      {"state-random-iterators", "Iterators that stay open during writes equal the model.",
       Needs::kState, false, random_iterators},
      {"state-crash-in-bursts", "Crashes in long and short bursts of writes keep what was synced.",
       Needs::kState, true, crash_in_bursts, kLevelDb},
      {"state-many-ranges-are-flushed", "Range deletions do not accumulate in memory.",
       Needs::kState, true, many_ranges_are_flushed, kLevelDb},
      {"state-pinned-memory-is-limited", "Readers get BUSY while views keep too many buffers.",
       Needs::kState, true, pinned_memory_is_limited, kLevelDb},
      {"state-read-error-in-deleted-range", "A reverse scan that cannot skip a range is CORRUPT.",
       Needs::kState, true, read_error_in_deleted_range, kLevelDb},
      {"restore-drops-buffered-writes", "A restore needs no space for the writes that it replaces.",
       Needs::kState, true, restore_drops_buffered_writes, kLevelDb},
      {"state-redo-record-is-small", "A large range deletion does not slow down other scans.",
       Needs::kState, true, redo_record_is_small, kLevelDb},
  };
}

}  // namespace kvstore::conformance
