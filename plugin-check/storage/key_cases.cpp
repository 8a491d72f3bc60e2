// Cases about long keys.  Method: keys that share long prefixes, with lengths around the limits of
// common engines and up to KVS_STATE_KEY_BYTES_MAX, compared with the model.
#include <algorithm>

#include "state_driver.hpp"

namespace kvstore::check {
namespace {

// Several keys of each length, which differ only in their last byte.
std::vector<std::string> keys_of_many_lengths() {
  std::vector<std::string> keys;
  for (const size_t limit : {255u, 511u, 1023u, 4096u, 65535u}) {
    for (const size_t length : {limit - 1, limit, limit + 1, limit + 2}) {
      for (const char last : {'\0', 'k', '\xFF'})
        keys.push_back(std::string(length - 1, 'k') + last);
    }
  }
  for (const char last : {'\0', 'k', '\xFF'}) {
    keys.push_back(std::string(KVS_STATE_KEY_BYTES_MAX - 1, 'k') + last);
  }
  keys.emplace_back(KVS_STATE_KEY_BYTES_MAX, '\0');
  keys.emplace_back(KVS_STATE_KEY_BYTES_MAX, '\xFF');
  return keys;
}

// Many keys that differ only after their first 600 or 5000 bytes, not in order.
std::vector<std::string> keys_with_one_prefix() {
  std::vector<std::string> keys;
  for (size_t i = 0; i < 240; ++i) {
    keys.push_back(std::string(i % 3 == 0 ? 5000 : 600, 'p') + show(i * 7919 % 1000));
  }
  return keys;
}

std::vector<std::string> long_keys() {
  std::vector<std::string> keys = keys_of_many_lengths();
  for (std::string& key : keys_with_one_prefix()) keys.push_back(std::move(key));
  return keys;
}

// Bounds and seek targets: keys of each kind, and strings next to them that are not keys.
std::vector<std::string> long_bounds() {
  std::vector<std::string> bounds = {std::string(600, 'p'), std::string(600, 'p') + "5",
                                     std::string(5000, 'p') + "5"};
  for (const size_t length : {255u, 511u, 512u, 4096u, KVS_STATE_KEY_BYTES_MAX}) {
    bounds.emplace_back(length, 'k');
    bounds.push_back(std::string(length - 1, 'k') + 'm');
  }
  bounds.emplace_back(KVS_STATE_KEY_BYTES_MAX, '\xFF');
  return bounds;
}

void put_all(MirroredState& state, const std::vector<std::string>& keys) {
  std::vector<Op> ops;
  for (const std::string& key : keys) ops.push_back(put(key, "value " + show(ops.size())));
  state.write(std::move(ops));
}

void long_keys_are_stored(Context& c) {
  MirroredState state(c);
  const std::vector<std::string> keys = long_keys();
  put_all(state, keys);
  state.check_after_reopen();
  std::vector<Op> ops;
  for (size_t i = 0; i < keys.size(); i += 2)
    ops.push_back(i % 4 == 0 ? del(keys[i]) : put(keys[i], "new"));
  state.write(std::move(ops));
  const Step step("after some long keys were deleted or overwritten");
  state.check_after_reopen();
  const auto found = state.driver.get_many(keys);
  ViewDriver view(state.driver);
  for (size_t i = 0; i < keys.size(); ++i) {
    const std::optional<std::string> value = state.model.get(keys[i]);
    view.expect_get(keys[i], value);
    expect_value("get_many, for the key " + show(keys[i]) + ",", found[i], value);
  }
}

void long_bounds_and_seeks(Context& c) {
  MirroredState state(c);
  put_all(state, long_keys());
  ViewDriver view(state.driver);
  for (const bool reverse : {false, true}) {
    const Scan whole{.reverse = reverse};
    IterDriver iter(state.driver.api(), view.handle(), whole);
    for (const std::string& bound : long_bounds()) {
      view.expect_scan(state.model, {.lower = bound, .reverse = reverse});
      view.expect_scan(state.model, {.upper = bound, .reverse = reverse});
      const Step step(describe(whole) + ", after iter_seek(" + show(bound) + ")");
      iter.seek(bound);
      expect_pairs(iter.rest(), expected_pairs(state.model, whole, bound));
    }
  }
}

void long_range_deletes(Context& c) {
  MirroredState state(c);
  const std::vector<std::string> bounds = long_bounds();
  for (size_t i = 0; i + 1 < bounds.size(); ++i) {
    put_all(state, long_keys());
    const auto [begin, end] = std::minmax(bounds[i], bounds[i + 1]);
    const Step step("after DELETE_RANGE from " + show(begin) + " to " + show(end));
    state.write({del_range(begin, end)});
    state.check();
  }
  state.check_after_reopen();
}

void long_keys_are_restored(Context& c) {
  MirroredState state(c);
  put_all(state, keys_with_one_prefix());
  StateModel next;
  next.applied = {2, 20};
  RestoreDriver restore(state.driver);
  for (const std::string& key : long_keys()) {
    next.tables[3][key] = show(key.size());
    restore.put(3, {{key, show(key.size())}});
  }
  restore.finish(next.applied, "");
  state.model = next;
  state.check_after_reopen();
}

}  // namespace

void add_key_cases(Suite& suite) {
  suite.add({
      {"state-long-keys",
       "Keys of up to KVS_STATE_KEY_BYTES_MAX bytes are distinct and in order, even with a long "
       "common prefix.",
       kMust, kState, long_keys_are_stored},
      {"iter-long-bounds", "Bounds and seek keys may be as long as keys, in both directions.",
       kMust, kState, long_bounds_and_seeks},
      {"state-delete-range-of-long-keys",
       "DELETE_RANGE compares the whole of long keys and bounds.", kMust, kState,
       long_range_deletes},
      {"restore-long-keys", "A restore stages long keys that arrive in any order.", kMust, kState,
       long_keys_are_restored},
  });
}

}  // namespace kvstore::check
