// Cases with several threads on one instance, as the host uses it.  Method: a writer and readers
// run until the writer is done.  Each reader compares what it sees with what had been written
// before it looked.
#include <optional>

#include "crew.hpp"
#include "log_driver.hpp"
#include "state_driver.hpp"

namespace kvstore::check {
namespace {

// For a read that races with the writer: the index may have left the log meanwhile.
void expect_ok_or(const std::string& call, kvs_status status, kvs_status other) {
  KIT_REQUIRE(status == KVS_OK || status == other,
              call + " returned " + status_name(status) + ", expected OK or " + status_name(other));
}

void expect_not_stale(const char* what, uint64_t index, uint64_t written) {
  KIT_REQUIRE(index >= written, std::string(what) + " has index " + show(index) +
                                    ", but the write of index " + show(written) +
                                    " had returned before the call");
}

// Reads from *first, and chooses the next position.
void read_growing_log(LogDriver& log, uint64_t written, uint64_t max_count, uint64_t* first) {
  const Step step("in a reader, during appends and compactions");
  std::vector<Entry> got;
  const kvs_status status = log.read(*first, max_count, kUnlimited, &got);
  const kvs_log_state s = log.state();
  expect_not_stale("the last entry from state", s.last.index, written);
  KIT_REQUIRE(s.base.index <= s.last.index,
              "state reported the base " + show(s.base) + " beyond the last entry " + show(s.last));
  uint64_t term = 0;
  expect_ok_or("term(" + show(s.last.index) + ")",
               log.api().term(log.handle(), s.last.index, &term, nullptr), KVS_E_COMPACTED);
  if (status == KVS_E_COMPACTED) {
    *first = s.base.index + 1;
    return;
  }
  expect_ok_or("read from " + show(*first), status, KVS_E_END);
  if (got.empty()) expect_not_stale("the last entry according to read", *first - 1, written);
  for (const Entry& e : got) {
    expect_no_difference(difference(make_entry(e.id.term, (*first)++, 20), e));
  }
  if (*first > 300) *first -= 250;
}

void log_reads_beside_writes(Context& c) {
  MirroredLog log(c);
  std::atomic<uint64_t> written{0};
  Crew crew;
  for (const uint64_t max_count : {50u, 550u}) {
    crew.repeat([&, max_count, first = uint64_t{1}]() mutable {
      read_growing_log(log.driver, written, max_count, &first);
    });
  }
  for (uint64_t i = 0; i < 150; ++i) {
    log.append(10, 1 + i / 20, 20, i % 8 == 0);
    written = log.model.last().index;
    if (i % 15 == 14) log.compact(log.model.last().index - 100);
  }
  crew.finish();
  log.check_after_reopen();
}

void log_reads_beside_truncation(Context& c) {
  MirroredLog log(c);
  log.append(100, 1);
  Crew crew;
  crew.repeat([&] {
    const Step step("in a reader, during truncations");
    std::vector<Entry> got;
    expect_ok_or("read", log.driver.read(40, kUnlimited, kUnlimited, &got), KVS_E_END);
    for (size_t i = 1; i < got.size(); ++i) {
      KIT_REQUIRE(
          got[i].id.index == got[i - 1].id.index + 1 && got[i].id.term >= got[i - 1].id.term,
          "read delivered " + show(got[i].id) + " after " + show(got[i - 1].id) +
              ", which were never in the log together");
    }
    uint64_t term = 0;
    expect_ok_or("term", log.driver.api().term(log.driver.handle(), 80, &term, nullptr), KVS_E_END);
  });
  for (uint64_t term = 2; term < 120; ++term) log.truncate(30 + term % 60, 5 + term % 65, term);
  crew.finish();
  log.check_after_reopen();
}

// Each write puts its index under every key, so that a view of a partial write shows.
void views_beside_writes(Context& c) {
  StateDriver state(c);
  std::atomic<uint64_t> written{0};
  Crew crew;
  for (int reader = 0; reader < 2; ++reader) {
    crew.repeat([&] {
      const uint64_t seen = written;
      ViewDriver view(state);
      const uint64_t index = view.applied().index;
      expect_not_stale("the mark of a new view", index, seen);
      const Step step("in a view that was opened during writes, and whose mark has index " +
                      show(index));
      for (const auto& [key, value] : view.scan({})) {
        expect_value("iter_next, for the key " + show(key) + ",", value, show(index));
      }
      if (index > 0) view.expect_get("k3", show(index));
    });
  }
  crew.repeat([&] {
    const uint64_t seen = written;
    expect_not_stale("the mark from sync", state.sync().index, seen);
  });
  for (uint64_t i = 1; i <= 300; ++i) {
    Batch batch{{}, {1, i}, "", i % 50 == 0};
    for (int k = 0; k < 20; ++k) batch.ops.push_back(put("k" + show(k), show(i)));
    state.apply(batch);
    expect_value("get_many after a write", state.get_many({"k7"})[0], show(i));
    written = i;
  }
  crew.finish();
}

// Another thread holds many views, up to the plugin's limit if it has one.
void the_writer_always_gets_a_view(Context& c) {
  StateDriver state(c);
  state.apply({{put("k", "1")}, {1, 1}, "", false});
  std::vector<kvs_view*> held;
  kvs_status refusal = KVS_OK;
  on_new_thread([&] {
    kvs_view* view = nullptr;
    while (held.size() < 200 && refusal == KVS_OK) {
      refusal = state.api().view_open(state.handle(), &view, nullptr);
      if (refusal == KVS_OK) held.push_back(view);
    }
  });
  const Step step("while another thread holds " + show(held.size()) + " views");
  const kvs_status written = state.write({{put("k", "2")}, {1, 2}, "", false});
  kvs_view* own = nullptr;
  const kvs_status opened = state.api().view_open(state.handle(), &own, nullptr);
  if (opened == KVS_OK) state.api().view_close(own);
  for (kvs_view* view : held) state.api().view_close(view);
  if (held.empty()) expect_ok("its view_open", refusal);
  expect_ok_or("its next view_open", refusal, KVS_E_BUSY);
  expect_ok("write", written);
  expect_ok("view_open on the thread that writes", opened);
}

void views_move_between_threads(Context& c) {
  MirroredState state(c);
  for (int round = 0; round < 3; ++round) {
    state.write({put("a", show(round)), put("b", show(round)), put("c", show(round))});
    const StateModel opened = state.model;
    std::optional<ViewDriver> view;
    std::optional<IterDriver> iter;
    Pairs found;
    on_new_thread([&] { view.emplace(state.driver); });
    state.write({del("b")});
    iter.emplace(state.driver.api(), view->handle(), Scan{.cap = 1});
    on_new_thread([&] { iter->next(&found); });
    on_new_thread([&] {
      const Step step("in a view that another thread has opened");
      for (const auto& pair : iter->rest()) found.push_back(pair);
      expect_pairs(found, expected_pairs(opened, {}));
      view->expect_contents(opened);
      iter.reset();
    });
    if (round == 0) view.reset();
    on_new_thread([&] { view.reset(); });
    state.check();
  }
}

void restore_beside_everything(Context& c) {
  StateDriver state(c);
  uint64_t index = 1;
  state.apply({{put("k", "1")}, {1, index}, "", false});
  std::atomic<uint64_t> written{index};
  Crew crew;
  crew.repeat([&] {
    const Step step("in a view that was opened during writes and restores");
    const uint64_t seen = written;
    ViewDriver view(state);
    const uint64_t mark = view.applied().index;
    expect_not_stale("the mark", mark, seen);
    const Pairs pairs = view.scan({});
    view.expect_get("k", show(mark));
    expect_pairs(view.scan({}), pairs);
  });
  crew.repeat([&] {
    const uint64_t seen = written;
    expect_not_stale("the mark from sync", state.sync().index, seen);
  });
  for (int round = 0; round < 10; ++round) {
    const uint64_t restored = index + 100;
    std::optional<RestoreDriver> restore;
    Crew stager;
    stager.run([&] {
      restore.emplace(state);
      for (int i = 0; i < 50; ++i) restore->put(0, {{"r" + show(i), "x"}});
      restore->put(0, {{"k", show(restored)}});
    });
    for (int i = 0; i < 20; ++i) {
      ++index;
      state.apply({{put("k", show(index))}, {1, index}, "", false});
      written = index;
    }
    stager.finish();
    if (round % 5 == 2) continue;  // aborts the restore on a thread that did not begin it
    restore->finish({1, restored}, "m");
    written = index = restored;
  }
  crew.finish();
  expect_equal<size_t>("the number of pairs after the last restore",
                       state.contents().tables[0].size(), 51);
}

}  // namespace

void add_concurrency_cases(Suite& suite) {
  suite.add({
      {"log-reads-beside-writes",
       "Readers on other threads see every entry whose write has returned.", kMust, kLog,
       log_reads_beside_writes},
      {"log-reads-beside-truncation",
       "The entries of one read come from one point in time, even during truncations.", kMust, kLog,
       log_reads_beside_truncation},
      {"state-views-beside-writes",
       "view_open and sync run concurrently with write, and see whole, current writes.", kMust,
       kState, views_beside_writes},
      {"state-writer-always-gets-a-view",
       "However many views are open, the thread that writes can open another.", kMust, kState,
       the_writer_always_gets_a_view},
      {"state-views-move-between-threads",
       "A view and its iterators may be opened, used and closed on different threads.", kMust,
       kState, views_move_between_threads},
      {"restore-beside-everything",
       "Staging overlaps write, and restore_commit overlaps sync and view_open.", kMust, kState,
       restore_beside_everything},
  });
}

}  // namespace kvstore::check
