// Cases about the state's writer, marks and views.  Method: the same writes on the plugin and on a
// model, compared through a view, before and after a reopen.
#include <memory>

#include <kvstore/sdk/slice.hpp>

#include "kit/guarded.hpp"
#include "state_driver.hpp"

namespace kvstore::check {
namespace {

std::vector<std::string> awkward_keys() {
  using namespace std::string_literals;
  return {""s,
          "\0"s,
          "\0\0"s,
          "\0\xFF"s,
          "a"s,
          "a\0"s,
          "a\0b"s,
          "aa"s,
          "ab"s,
          "b"s,
          "\x7F"s,
          "\x80"s,
          "\xFE"s,
          "\xFF"s,
          "\xFF\0"s,
          "\xFF\xFF"s,
          "\x10"s,
          "\x10M"s,
          "\x0F\xFF"s,
          std::string(200, 'k'),
          "\xFF\xFF\xFF"s};
}

void new_state_is_empty(Context& c) {
  MirroredState state(c);
  state.check_after_reopen();
  state.check_durable_mark();
}

void byte_order(Context& c) {
  MirroredState state(c);
  std::vector<Op> ops;
  for (const std::string& key : awkward_keys()) ops.push_back(put(key, "value of " + key));
  state.write(std::move(ops));
  state.check_after_reopen();
  ViewDriver view(state.driver);
  for (const std::string& key : awkward_keys()) {
    view.expect_get(key, "value of " + key);
    view.expect_get(key + "?", std::nullopt);
  }
}

void value_sizes(Context& c) {
  MirroredState state(c);
  for (size_t bytes : {0u, 1u, 100u, 4096u, 70000u, 1u << 20, KVS_STATE_VALUE_BYTES_MAX}) {
    state.write({put("k" + std::to_string(bytes), make_entry(1, bytes, bytes).data)});
  }
  state.check_after_reopen();
}

void overwrite_and_delete(Context& c) {
  MirroredState state(c);
  state.write({put("a", "1"), put("b", "2"), put("c", "3")});
  state.write({put("a", ""), del("b"), del("never"), put("d", "4")});
  state.check_after_reopen();
  state.write({del("a"), del("a"), put("b", std::string(3000, 'x'))});
  state.check_after_reopen();
}

void order_within_batch(Context& c) {
  using namespace std::string_literals;
  MirroredState state(c);
  state.write({put("a", "old"), put("b", "old"), put("c", "old"), put("z", "old")});
  state.write({put("a", "1"), del("a"), put("b", "1"), put("b", "2"), del("c"), put("c", "again")});
  state.check();
  state.write({put("m", "gone"), del_range("a", "z"), put("n", "kept"), put("b", "kept")});
  state.check_after_reopen();
  state.write({put("q", "1"), del_range("p", "r"), put("q", "2"), del_range("q", "q\0"s), del("q"),
               put("q", "3")});
  state.check_after_reopen();
  state.write({del_range("", ""), put("only", "one"), del_range("x", "y")});
  state.check_after_reopen();
}

void delete_range_bounds(Context& c) {
  MirroredState state(c);
  auto fill = [&] {
    std::vector<Op> ops;
    for (uint32_t table : {0u, 1u, 15u}) {
      for (const std::string& key : awkward_keys()) ops.push_back(put(key, "v", table));
    }
    state.write(std::move(ops));
  };
  using namespace std::string_literals;
  for (const auto& [begin, end] :
       std::vector<std::pair<std::string, std::string>>{{"a", "b"},
                                                        {"a", "a"},
                                                        {"b", "a"},
                                                        {"", "a"},
                                                        {"\xFF", ""},
                                                        {"", ""},
                                                        {"a\0"s, "aa"},
                                                        {"\0"s, "\0\xFF"s},
                                                        {"zzz", "\x80"}}) {
    fill();
    const Step step("after DELETE_RANGE from " + show(begin) + " to " + show(end) + " in table 1");
    state.write({del_range(begin, end, 1)});
    state.check();
  }
  state.driver.reopen();
  state.check();
}

void delete_range_of_many(Context& c) {
  MirroredState state(c);
  constexpr int kKeys = 40000;  // more than a plugin should handle in one chunk
  for (int i = 0; i < kKeys; i += 4000) {
    std::vector<Op> ops;
    for (int j = i; j < i + 4000; ++j)
      ops.push_back(put("key" + std::to_string(1000000 + j), "value"));
    state.write(std::move(ops));
  }
  auto before = std::make_unique<ViewDriver>(state.driver);
  state.write({put("key1000000x", "put before"), put("other", "kept"), del_range("key", "kez"),
               put("key1000007", "put after")});
  expect_equal<size_t>("the number of pairs in a view from before the DELETE_RANGE",
                       before->scan({}).size(), kKeys);
  before.reset();
  state.check_after_reopen();
}

void tables_are_separate(Context& c) {
  MirroredState state(c);
  for (uint32_t table = 0; table < 16; ++table) {
    state.write({put("same", std::to_string(table), table), put("\xFF\xFF", "edge", table)});
  }
  state.write({del_range("", "", 7), del("same", 3)});
  state.check_after_reopen();
}

void unknown_table_is_refused(Context& c) {
  MirroredState state(c);
  const Step step("with table number 16");
  state.refuse({{put("a", "b"), put("a", "b", KVS_STATE_TABLES)}, {1, 1}, "", false},
               KVS_E_INVALID);
  ViewDriver view(state.driver);
  const kvs_iter_options options{sizeof options, 0, KVS_STATE_TABLES, 0, {}, {}};
  kvs_iter* iter = nullptr;
  expect_call("iter_open", KVS_E_INVALID, state.driver.api().iter_open, view.handle(), &options,
              &iter);
}

void unknown_batch_flag(Context& c) {
  MirroredState state(c);
  state.write({put("a", "1")});
  for (const uint32_t flag : {2u, 4u, 1u << 15, 1u << 16, 1u << 31}) {
    const Step step("with the unknown flag " + show_flags(flag));
    state.refuse({{put("a", "2")}, {1, 2}, "meta", true, flag}, KVS_E_UNSUPPORTED);
  }
}

void unknown_kind_is_refused(Context& c) {
  MirroredState state(c);
  state.write({put("a", "1")});
  for (uint32_t kind :
       {0u, has_heads(state.driver.api()) ? 5u : 4u, 99u, 0x101u, 0x10001u, 0x80000001u}) {
    const Step step("the second operation has the unknown kind " + show_flags(kind));
    Batch batch{{put("b", "2"), {kind, 0, "c", "3"}}, {1, 2}, "", false};
    state.refuse(batch, KVS_E_UNSUPPORTED);
  }
}

void applied_rules(Context& c) {
  MirroredState state(c);
  state.apply({{put("a", "1")}, {2, 10}, "meta one", false});
  state.check();
  for (kvs_log_id at : {kvs_log_id{2, 9}, {1, 9}, {0, 0}}) {
    const Step step("the applied mark is " + show(state.model.applied));
    state.refuse({{put("bad", "1")}, at, "", false}, KVS_E_INVALID);
  }
  state.apply({{put("housekeeping", "1")}, {2, 10}, "", false});  // equal is allowed
  state.check_after_reopen();
  state.apply({{}, {2, 11}, "", false});  // only the mark moves
  state.apply({{}, {UINT64_MAX - 1, UINT64_MAX - 2}, "", false});
  state.check_after_reopen();
}

void impossible_marks(Context& c) {
  MirroredState state(c);
  state.apply({{}, {2, 10}, "", false});
  const Step step("the applied mark is " + show(state.model.applied));
  for (kvs_log_id at : {kvs_log_id{1, 11}, {1, 10}, {3, 10}}) {
    state.refuse({{put("bad", "1")}, at, "", false}, KVS_E_INVALID);
  }
}

void meta_blob(Context& c) {
  MirroredState state(c);
  for (size_t bytes : {10u, 1u << 20, 1u}) {
    state.write({}, false, make_entry(1, bytes, bytes).data);
    state.check_after_reopen();
    const Step step("after a write with an empty meta");
    state.write({put("a", show(bytes))});
    state.check_after_reopen();
  }
}

void close_keeps_every_batch(Context& c) {
  MirroredState state(c);
  state.write({put("a", "synced"), put("b", "synced")}, true);
  const Step step("the last write was not synced");
  state.write({put("c", "not synced"), del("a")}, false, "meta");
  state.check_after_reopen();
  state.write({del_range("b", "c")});
  state.check_after_reopen();
  state.write({});
  state.check_after_reopen();
}

void null_slices(Context& c) {
  MirroredState state(c);
  const kvs_state_api& api = state.driver.api();
  const Step step("with the empty key and value as {NULL, 0}");
  const kvs_slice null{nullptr, 0};
  const kvs_applied applied{sizeof applied, 0, {1, 1}, null};
  const kvs_kv_op ops[] = {{KVS_KV_DELETE_RANGE, 0, null, null},
                           {KVS_KV_DELETE, 0, null, null},
                           {KVS_KV_PUT, 0, null, null}};
  const kvs_kv_batch batch{sizeof batch, 0, ops, std::size(ops), &applied};
  state.apply({{put("deleted", "by the range")}, applied.at, "", false});
  expect_call("write", KVS_OK, api.write, state.driver.handle(), &batch);
  state.model.tables[0] = {{"", ""}};
  state.check_after_reopen();
  kvs_restore* restore = nullptr;
  const kvs_pair pair{null, null};
  expect_call("restore_begin", KVS_OK, api.restore_begin, state.driver.handle(), &restore);
  expect_call("restore_put", KVS_OK, api.restore_put, restore, 0u, &pair, 1u);
  expect_call("restore_commit", KVS_OK, api.restore_commit, restore, &applied);
  state.check();
  ViewDriver view(state.driver);
  std::string value;
  expect_call("view_get", KVS_OK, api.view_get, view.handle(), 0u, &null, sdk::append_to_string,
              &value);
}

void larger_structs(Context& c) {
  MirroredState state(c);
  const kvs_state_api& api = state.driver.api();
  for (const uint32_t extra : {0u, 64u}) {
    const Step step("with structs that have " + show(extra) + " more bytes");
    state.model.applied = {1, 1 + extra};
    const Guarded<kvs_applied> applied({sizeof(kvs_applied), 0, state.model.applied, {}}, extra);
    const Guarded<kvs_kv_batch> batch({sizeof(kvs_kv_batch), 0, nullptr, 0, applied.get()}, extra);
    expect_call("write", KVS_OK, api.write, state.driver.handle(), batch.get());
    state.check();
    kvs_restore* restore = nullptr;
    expect_call("restore_begin", KVS_OK, api.restore_begin, state.driver.handle(), &restore);
    expect_call("restore_commit", KVS_OK, api.restore_commit, restore, applied.get());
    ViewDriver view(state.driver);
    const Guarded<kvs_iter_options> options({sizeof(kvs_iter_options), 0, 0, 0, {}, {}}, extra);
    kvs_iter* iter = nullptr;
    expect_call("iter_open", KVS_OK, api.iter_open, view.handle(), options.get(), &iter);
    api.iter_close(iter);
  }
}

void sync_reports_the_mark(Context& c) {
  MirroredState state(c);
  for (int i = 0; i < 5; ++i) {
    state.write({put("k" + std::to_string(i), "v")});
    state.check_durable_mark();
  }
  state.write({put("x", "y")}, true);
  state.check_durable_mark();
  state.check_after_reopen();
  state.check_durable_mark();
}

void expect_many(MirroredState& state, const std::vector<std::string>& keys, uint32_t table) {
  const auto found = state.driver.get_many(keys, table);
  for (size_t i = 0; i < keys.size(); ++i) {
    expect_value("get_many in table " + show(table) + ", for the key " + show(keys[i]) + ",",
                 found[i], state.model.get(keys[i], table));
  }
}

void get_many(Context& c) {
  MirroredState state(c);
  state.write({put("a", "1"), put("b", ""), put("", "empty key"), put("a", "other", 1)});
  expect_many(state, {"b", "missing", "a", "", "a"}, 0);
  expect_many(state, {"a", "b"}, 1);
  expect_many(state, {}, 0);
  state.write({del("a"), put("b", "newer")});
  expect_many(state, {"a", "b"}, 0);
  state.write({del_range("a", "c")});
  expect_many(state, {"", "b"}, 0);
}

void views_are_isolated(Context& c) {
  MirroredState state(c);
  state.write({put("a", "1"), put("b", "1"), put("c", "1")}, false, "first");
  const StateModel first = state.model;
  ViewDriver early(state.driver);
  IterDriver iter(state.driver.api(), early.handle(), {});
  state.write({put("a", "2"), del("b"), put("bb", "new"), del_range("c", "")}, true, "second");
  const StateModel second = state.model;
  ViewDriver late(state.driver);
  state.write({del_range("", "")});
  for (int i = 0; i < 200; ++i)
    state.write({put("fill" + std::to_string(i), std::string(500, 'f'))});
  state.check();
  const Step step("in a view that was opened before later writes");
  expect_pairs(iter.rest(), expected_pairs(first, {}));
  early.expect_contents(first);
  late.expect_contents(second);
  late.expect_get("b", std::nullopt);
}

void view_sees_writes_before(Context& c) {
  MirroredState state(c);
  for (int i = 0; i < 100; ++i) {
    state.write({put("k", std::to_string(i))});
    ViewDriver view(state.driver);
    view.expect_get("k", std::to_string(i));
    expect_equal("the mark of a new view", view.applied(), state.model.applied);
  }
}

void sink_status_is_returned(Context& c) {
  MirroredState state(c);
  const kvs_state_api& api = state.driver.api();
  state.write({put("k", "v")}, false, "meta");
  ViewDriver view(state.driver);
  const kvs_slice keys[] = {sdk::slice("k"), sdk::slice("k")};
  for (const kvs_status status : {KVS_E_CANCELLED, KVS_E_NO_MEMORY}) {
    struct Sink {
      kvs_status status;
      int calls;
    } sink{status, 0};
    const kvs_slice_sink refuse = [](void* ctx, const kvs_slice*) noexcept {
      return static_cast<Sink*>(ctx)->status;
    };
    const kvs_found_sink refuse_found = [](void* ctx, uint32_t, uint32_t,
                                           const kvs_slice*) noexcept {
      ++static_cast<Sink*>(ctx)->calls;
      return static_cast<Sink*>(ctx)->status;
    };
    const Step step("the sink returns " + status_name(status));
    kvs_log_id at{};
    expect_call("view_get", status, api.view_get, view.handle(), 0u, keys, refuse, &sink);
    expect_call("view_applied", status, api.view_applied, view.handle(), &at, refuse, &sink);
    expect_call("get_many", status, api.get_many, state.driver.handle(), 0u, keys, 2u, refuse_found,
                &sink);
    expect_equal("the number of calls of the sink by get_many", sink.calls, 1);
  }
  state.write({put("k", "w")});
  state.check();
}

void many_views(Context& c) {
  MirroredState state(c);
  state.write({put("k", "v")});
  std::vector<std::unique_ptr<ViewDriver>> views;
  for (int i = 0; i < 32; ++i) {
    views.push_back(std::make_unique<ViewDriver>(state.driver));
    state.write({put("k" + std::to_string(i), "v")});
  }
  for (size_t i = 0; i < views.size(); ++i) {
    expect_equal("the number of pairs in view " + show(i), views[i]->scan({}).size(), 1 + i);
  }
}

}  // namespace

void add_state_cases(Suite& suite) {
  suite.add({
      {"state-new-is-empty", "A new state has no pair, the mark {0, 0} and no blob.", kMust, kState,
       new_state_is_empty},
      {"state-byte-order", "Keys may have any bytes or be empty, and sort as unsigned bytes.",
       kMust, kState, byte_order},
      {"state-value-sizes", "Values of 0 to KVS_STATE_VALUE_BYTES_MAX bytes are read back.", kMust,
       kState, value_sizes},
      {"state-empty-slices-may-be-null",
       "The data pointer of an empty key, value or blob may be NULL.", kMust, kState, null_slices},
      {"state-overwrite-and-delete",
       "PUT replaces a value, and DELETE removes a key that need not exist.", kMust, kState,
       overwrite_and_delete},
      {"state-order-within-batch",
       "Each operation of a batch sees the effects of the earlier ones.", kMust, kState,
       order_within_batch},
      {"state-delete-range-bounds",
       "DELETE_RANGE includes its start and excludes its end; an empty end is unbounded.", kMust,
       kState, delete_range_bounds},
      {"state-delete-range-of-many",
       "A range of 40,000 keys is deleted in one write, and older views keep it.", kMust, kState,
       delete_range_of_many},
      {"state-tables-are-separate", "The sixteen tables are independent.", kMust, kState,
       tables_are_separate},
      {"state-unknown-table-is-refused",
       "A table number of 16 or more is INVALID and changes nothing.", kShould, kState,
       unknown_table_is_refused},
      {"state-unknown-flag-is-refused",
       "A write with an unknown flag is UNSUPPORTED and changes nothing.", kMust, kState,
       unknown_batch_flag},
      {"state-unknown-kind-is-refused",
       "A write with an unknown operation is UNSUPPORTED and changes nothing.", kMust, kState,
       unknown_kind_is_refused},
      {"state-applied-rules",
       "The mark may advance or stay; moving it back is INVALID and changes nothing.", kMust,
       kState, applied_rules},
      {"state-impossible-mark-is-refused",
       "A mark with a lower term, or with another term at the same index, is INVALID.", kShould,
       kState, impossible_marks},
      {"state-meta-blob",
       "A write replaces the blob, which has up to 1 MiB; an empty meta keeps it.", kMust, kState,
       meta_blob},
      {"state-close-keeps-every-write",
       "After a clean close, open finds every write, whether synced or not.", kMust,
       kState | kOnDisk, close_keeps_every_batch},
      {"state-sync-reports-the-mark", "sync reports the mark of the last write.", kMust, kState,
       sync_reports_the_mark},
      {"state-get-many", "get_many delivers the latest value of each key, once and in order.",
       kMust, kState, get_many},
      {"state-views-are-isolated", "A view and its iterators do not see later writes.", kMust,
       kState, views_are_isolated},
      {"state-view-sees-writes-before",
       "A view sees every write that returned before it was opened.", kMust, kState,
       view_sees_writes_before},
      {"state-sink-status-is-returned",
       "A sink's error ends the call, is returned, and does not poison the state.", kMust, kState,
       sink_status_is_returned},
      {"state-many-views", "The writer's thread can hold 32 views, each of its own point in time.",
       kMust, kState, many_views},
      {"state-respects-struct-size",
       "write, iter_open and restore_commit accept larger structs, and read nothing beyond them.",
       kMust, kState, larger_structs},
  });
}

}  // namespace kvstore::check
