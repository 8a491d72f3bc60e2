// Cases about replacing the whole state.  Method: stage another content, commit or abort, and
// compare with the old or the new model.
#include <algorithm>
#include <memory>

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
  {
    const Step step("before restore_commit");
    state.check();
  }
  const Step step("after restore_commit");
  restore.finish(next.applied, next.meta);
  state.model = next;
  state.check_after_reopen();
  state.apply({{put("after", "1"), del("restored0")}, {8, 501}, "", false});
  state.check_after_reopen();
}

void commit_moves_the_marks(Context& c) {
  MirroredState state(c);
  fill_old_state(state);
  state.restore(other_content());
  const Step step("after restore_commit at " + show(state.model.applied));
  state.check_durable_mark();
  state.refuse({{put("x", "y")}, {1, 21}, "", false}, KVS_E_INVALID);  // the old mark's successor
  const auto found = state.driver.get_many({"old1", ""});
  expect_value("get_many of a key of the old state", found[0], std::nullopt);
  expect_value("get_many of a restored key", found[1], "empty key");
}

void abort_changes_nothing(Context& c) {
  MirroredState state(c);
  fill_old_state(state);
  for (int i = 0; i < 3; ++i) {
    RestoreDriver restore(state.driver);
    restore.put(other_content());
    restore.abort();
    const Step step("after restore_abort");
    state.check();
  }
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
  restore.finish(next.applied, next.meta);
  state.model = next;
  state.check_after_reopen();
}

void empty_restore(Context& c) {
  MirroredState state(c);
  fill_old_state(state);
  RestoreDriver restore(state.driver);
  restore.finish({3, 100}, "m");
  state.model = StateModel();
  state.model.applied = {3, 100};
  state.model.meta = "m";
  state.check_after_reopen();
}

void unordered_and_large(Context& c) {
  MirroredState state(c);
  StateModel next;
  next.applied = {1, 9};
  next.meta = std::string(1u << 20, 'm');
  Pairs pairs;
  for (uint64_t i = 0; i < 3000; ++i) {
    pairs.emplace_back("k" + std::to_string((i * 7919) % 3000), make_entry(3, i, 2000).data);
  }
  pairs.emplace_back("large", std::string(KVS_STATE_VALUE_BYTES_MAX, 'l'));
  for (const auto& [key, value] : pairs) next.tables[1][key] = value;
  RestoreDriver restore(state.driver);
  for (size_t i = 0; i < pairs.size(); i += 100) {
    restore.put(
        1, Pairs(pairs.begin() + static_cast<std::ptrdiff_t>(i),
                 pairs.begin() + static_cast<std::ptrdiff_t>(std::min(i + 100, pairs.size()))));
  }
  restore.finish(next.applied, next.meta);
  state.model = next;
  state.check_after_reopen();
}

void views_survive_commit(Context& c) {
  MirroredState state(c);
  fill_old_state(state);
  const StateModel old = state.model;
  auto view = std::make_unique<ViewDriver>(state.driver);
  auto iter = std::make_unique<IterDriver>(state.driver.api(), view->handle(), Scan{.cap = 3});
  Pairs first;
  iter->next(&first);
  for (uint64_t round = 0; round < 3; ++round) {
    StateModel next = other_content();
    next.applied.index += round;
    state.restore(next);
    state.check();
  }
  {
    const Step step("in a view that was opened before restore_commit");
    view->expect_contents(old);
    const Pairs rest = iter->rest();
    first.insert(first.end(), rest.begin(), rest.end());
    expect_pairs(first, expected_pairs(old, {}));
  }
  iter.reset();
  view.reset();
  state.check_after_reopen();
}

void empty_meta(Context& c) {
  MirroredState state(c);
  fill_old_state(state);
  StateModel next = other_content();
  next.meta.clear();
  state.restore(next);
  const Step step("after restore_commit with an empty meta");
  state.check_after_reopen();
  state.write({put("a", "1")});
  state.check_after_reopen();
}

void mark_moves_backwards(Context& c) {
  MirroredState state(c);
  state.apply({{put("old", "1")}, {9, 900}, "old meta", true});
  state.restore(other_content());
  const Step step("after restore_commit moved the mark from index 900 to 500");
  state.check();
  state.check_durable_mark();
  state.write({put("new", "1")});
  state.check_after_reopen();
}

}  // namespace

void add_restore_cases(Suite& suite) {
  suite.add({
      {"restore-commit-replaces-all",
       "A restore is invisible before its commit, and then replaces everything.", kMust, kState,
       commit_replaces_all},
      {"restore-moves-the-marks",
       "After a commit, write, get_many and sync use the restored state.", kMust, kState,
       commit_moves_the_marks},
      {"restore-may-move-the-mark-back",
       "A restore may have an earlier mark than the state that it replaces.", kMust, kState,
       mark_moves_backwards},
      {"restore-empty-meta-clears-the-blob",
       "restore_commit with an empty meta leaves an empty blob.", kMust, kState, empty_meta},
      {"restore-abort-changes-nothing", "An aborted restore does not change the state.", kMust,
       kState, abort_changes_nothing},
      {"restore-with-writes-while-staging",
       "Writes work as usual while a restore is staged, and its commit replaces them.", kMust,
       kState, writes_while_staging},
      {"restore-empty", "A restore without a pair empties the state.", kMust, kState,
       empty_restore},
      {"restore-unordered-and-large",
       "Staged pairs may arrive in any order, and have the largest value.", kMust, kState,
       unordered_and_large},
      {"restore-keeps-open-views", "Open views and iterators keep showing the replaced state.",
       kMust, kState, views_survive_commit},
  });
}

}  // namespace kvstore::check
