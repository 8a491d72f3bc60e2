// Cases about replacing the whole state.  Method: stage another content, commit or abort, and
// compare with the old or the new model.
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <memory>
#include <thread>

#include <kvstore/sdk/slice.hpp>

#include "interpose.hpp"
#include "state_driver.hpp"

namespace kvstore::check {
namespace {

StateModel other_content() {
  StateModel m;
  m.applied = {7, 500};
  m.meta = "restored membership";
  for (int i = 0; i < 300; ++i) {
    const auto n = static_cast<uint64_t>(i);
    m.tables[n % 3]["restored" + std::to_string(i)] = make_entry(2, n, 50).data;
  }
  m.tables[0][""] = "empty key";
  m.tables[15]["\xFF"] = "";
  return m;
}

void fill_old_state(MirroredState& state) {
  for (int i = 0; i < 20; ++i) {
    state.write({put("old" + std::to_string(i), "value"), put("restored1", "old value")}, false,
                "old meta");
  }
}

void commit_replaces_all(Context& c) {
  MirroredState state(c);
  fill_old_state(state);
  const StateModel next = other_content();
  RestoreDriver restore(state.driver);
  restore.put(next);
  state.check();  // invisible before the commit
  KIT_STATUS(KVS_OK, restore.commit(next.applied, next.meta));
  state.model = next;
  state.check_after_reopen();
  state.apply({{put("after", "1"), del("restored0")}, {8, 501}, "", false});
  state.check_after_reopen();
}

void commit_is_durable_mark(Context& c) {
  MirroredState state(c);
  fill_old_state(state);
  StateModel next = other_content();
  RestoreDriver restore(state.driver);
  restore.put(next);
  KIT_STATUS(KVS_OK, restore.commit(next.applied, next.meta));
  KIT_CHECK(state.driver.sync() == next.applied);
  state.model = next;
  state.refuse({{put("x", "y")}, {1, 21}, "", false}, KVS_E_INVALID);  // the old mark's successor
  KIT_CHECK(state.driver.get_many({"old1", ""})[1] == "empty key");
  KIT_CHECK(!state.driver.get_many({"old1", ""})[0].has_value());
}

void abort_changes_nothing(Context& c) {
  MirroredState state(c);
  fill_old_state(state);
  const auto files = [&] {
    size_t n = 0;
    for (const auto& e : std::filesystem::recursive_directory_iterator(state.driver.dir())) {
      n += e.is_directory() ? 1 : 0;
    }
    return n;
  };
  const size_t before = c.persists ? files() : 0;
  for (int i = 0; i < 3; ++i) {
    RestoreDriver restore(state.driver);
    restore.put(other_content());
    restore.abort();
    state.check();
  }
  if (c.persists) KIT_REQUIRE(files() == before, "an aborted restore left files");
  state.write({put("goes", "on")});
  state.check_after_reopen();
}

void writes_while_staging(Context& c) {
  MirroredState state(c);
  fill_old_state(state);
  const StateModel next = other_content();
  RestoreDriver restore(state.driver);
  for (uint32_t table = 0; table < 16; ++table) {
    restore.put(table, Pairs(next.tables[table].begin(), next.tables[table].end()));
    state.write({put("during" + std::to_string(table), "x")}, table % 2 == 0);
    state.check();
  }
  KIT_STATUS(KVS_OK, restore.commit(next.applied, next.meta));
  state.model = next;
  state.check_after_reopen();
}

void empty_restore(Context& c) {
  MirroredState state(c);
  fill_old_state(state);
  RestoreDriver restore(state.driver);
  KIT_STATUS(KVS_OK, restore.commit({3, 100}, "m"));
  state.model = StateModel();
  state.model.applied = {3, 100};
  state.model.meta = "m";
  state.check_after_reopen();
}

void unordered_and_large(Context& c) {
  MirroredState state(c);
  StateModel next;
  next.applied = {1, 9};
  next.meta = std::string(100000, 'm');
  Pairs pairs;
  for (uint64_t i = 0; i < 3000; ++i) {
    pairs.emplace_back("k" + std::to_string((i * 7919) % 3000), make_entry(3, i, 2000).data);
  }
  pairs.emplace_back("large", std::string(3u << 20, 'l'));
  for (const auto& [key, value] : pairs) next.tables[1][key] = value;
  RestoreDriver restore(state.driver);
  for (size_t i = 0; i < pairs.size(); i += 100) {
    restore.put(
        1, Pairs(pairs.begin() + static_cast<std::ptrdiff_t>(i),
                 pairs.begin() + static_cast<std::ptrdiff_t>(std::min(i + 100, pairs.size()))));
  }
  KIT_STATUS(KVS_OK, restore.commit(next.applied, next.meta));
  state.model = next;
  state.check_after_reopen();
}

void views_survive_commit(Context& c) {
  MirroredState state(c);
  fill_old_state(state);
  const StateModel old = state.model;
  auto view = std::make_unique<ViewDriver>(state.driver.api(), state.driver.handle());
  auto iter = std::make_unique<IterDriver>(state.driver.api(), view->handle(), Scan{});
  Pairs first;
  KIT_CHECK(iter->next(&first));
  for (uint64_t round = 0; round < 3; ++round) {
    StateModel next = other_content();
    next.applied.index += round;
    RestoreDriver restore(state.driver);
    restore.put(next);
    KIT_STATUS(KVS_OK, restore.commit(next.applied, next.meta));
    state.model = next;
    state.check();
  }
  KIT_REQUIRE(difference(old, view->contents()).empty(), "a restore changed an open view");
  const Pairs rest = iter->rest();
  first.insert(first.end(), rest.begin(), rest.end());
  KIT_CHECK(first.size() == old.tables[0].size());
  iter.reset();
  view.reset();
  state.check_after_reopen();
}

void old_files_go(Context& c) {
  MirroredState state(c);
  auto size = [&] {
    uintmax_t n = 0;
    for (const auto& e : std::filesystem::recursive_directory_iterator(state.driver.dir())) {
      if (e.is_directory()) ++n;
    }
    return n;
  };
  StateModel next = other_content();
  uintmax_t after_first = 0;
  for (int i = 0; i < 5; ++i) {
    next.applied.index += 1;
    RestoreDriver restore(state.driver);
    restore.put(next);
    KIT_STATUS(KVS_OK, restore.commit(next.applied, next.meta));
    if (i == 0) after_first = size();
  }
  KIT_REQUIRE(size() == after_first, "replaced states pile up on disk");
}

// A host can abandon a restore whose put fails, but must stop if the commit fails.
void put_meets_full_disk(Context& c) {
  MirroredState state(c);
  fill_old_state(state);
  const kvs_state_api& api = state.driver.api();
  kvs_restore* restore = nullptr;
  KIT_STATUS(KVS_OK, api.restore_begin(state.driver.handle(), &restore, nullptr));
  const std::string value(1000, 'v');
  const kvs_pair pair{sdk::slice("key"), sdk::slice(value)};
  kvs_status status = KVS_OK;
  {
    const interpose::Fault full(state.driver.dir(), interpose::Kind::kWrite, 1, ENOSPC, true);
    status = api.restore_put(restore, 0, &pair, 1, nullptr);
    api.restore_abort(restore);
  }
  KIT_STATUS(KVS_E_NO_SPACE, status);
  state.check();
}

// Stages `count` pairs, one in each call.  Null if the disk was full.
kvs_restore* stage(StateDriver& state, int count) {
  kvs_restore* restore = nullptr;
  kvs_status status = state.api().restore_begin(state.handle(), &restore, nullptr);
  const std::string value(40'000, 'v');
  for (int i = 0; i < count && status == KVS_OK; ++i) {
    const std::string key = std::to_string(i);
    const kvs_pair pair{sdk::slice(key), sdk::slice(value)};
    status = state.api().restore_put(restore, 0, &pair, 1, nullptr);
    if (status != KVS_OK) state.api().restore_abort(restore);
  }
  if (status == KVS_OK) return restore;
  KIT_STATUS(KVS_E_NO_SPACE, status);
  return nullptr;
}

// Staging must not wait for space, because it holds the space that it would wait for.
void staging_never_waits(Context& c) {
  StateDriver state(c);
  const interpose::FullDisk full;
  for (uint64_t n = 1, hits = 1; hits > 0; ++n) {
    const interpose::Fault fault(state.dir(), interpose::Kind::kWrite, n, ENOSPC, true);
    if (kvs_restore* restore = stage(state, 3)) state.api().restore_abort(restore);
    hits = fault.hits();
  }
}

void background_meets_full_disk(Context& c) {
  for (int count = 1; count <= 4; ++count) {
    StateDriver state(c, "state" + std::to_string(count));
    const interpose::FullDisk full;
    const interpose::Fault fault(state.dir(), interpose::Kind::kBackgroundWrite, 1, ENOSPC, false);
    kvs_restore* restore = stage(state, count);
    if (restore == nullptr) continue;
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    kvs_applied applied{};
    applied.struct_size = sizeof applied;
    applied.at = {2, 50};
    KIT_STATUS(KVS_OK, state.api().restore_commit(restore, &applied, nullptr));
    KIT_STATUS(KVS_OK, state.write({{put("a", "1")}, {2, 51}, "", true}));
  }
}

}  // namespace

void add_restore_cases(Suite& suite) {
  suite.add({
      {"restore-commit-replaces-all",
       "A restore is invisible before its commit and complete after it.", kMust, kState,
       commit_replaces_all},
      {"restore-moves-the-marks", "After a commit, writes, get_many and sync use the new mark.",
       kMust, kState, commit_is_durable_mark},
      {"restore-abort-changes-nothing", "An aborted restore leaves no trace.", kMust, kState,
       abort_changes_nothing},
      {"restore-with-writes-while-staging", "Writes during staging are normal until the commit.",
       kMust, kState, writes_while_staging},
      {"restore-empty", "A restore without a pair empties the state.", kMust, kState,
       empty_restore},
      {"restore-unordered-and-large", "Staged pairs may come in any order and size.", kMust, kState,
       unordered_and_large},
      {"restore-put-meets-a-full-disk",
       "A full disk is reported by restore_put, not by the commit.", kMust, kState | kOnDisk,
       put_meets_full_disk},
      {"restore-never-waits-for-space", "Staging ends with NO_SPACE, whichever write fails.", kMust,
       kState | kOnDisk, staging_never_waits},
      {"restore-background-meets-a-full-disk",
       "A background write that finds the disk full does not fail the commit.", kMust,
       kState | kOnDisk, background_meets_full_disk},
      {"restore-keeps-open-views", "Open views and iterators keep showing the replaced state.",
       kMust, kState, views_survive_commit},
      {"restore-removes-old-files", "What a restore replaced is removed from disk.", kMust,
       kState | kOnDisk, old_files_go},
  });
}

}  // namespace kvstore::check
