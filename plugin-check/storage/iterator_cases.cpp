// Cases about iterators.  Method: every combination of bounds, direction and batch size over
// awkward keys, compared with the model's map.
#include <algorithm>

#include <kvstore/sdk/slice.hpp>

#include "state_driver.hpp"

namespace kvstore::check {
namespace {

using namespace std::string_literals;

const std::vector<std::string> kSortedKeys = {""s,   "\0"s,   "a"s,    "a\0"s,  "ab"s,      "b"s,
                                              "ba"s, "\x7F"s, "\x80"s, "\xFF"s, "\xFF\xFF"s};

void fill(MirroredState& state) {
  std::vector<Op> ops;
  for (const std::string& key : kSortedKeys) ops.push_back(put(key, "value of " + key));
  for (uint32_t table : {1u, 2u, 15u}) ops.push_back(put("neighbour", "x", table));
  state.write(std::move(ops));
}

void bounds(Context& c) {
  MirroredState state(c);
  fill(state);
  ViewDriver view(state.driver);
  std::vector<std::string> limits = kSortedKeys;
  limits.insert(limits.end(), {"aa", "zz", "\xFF\xFE", "\xFF\xFF\xFF"});
  for (const std::string& lower : limits) {
    for (const std::string& upper : limits) {
      for (int flags = 0; flags < 4; ++flags) {
        const Scan scan{.lower = lower,
                        .upper = upper,
                        .reverse = (flags & 1) != 0,
                        .keys_only = (flags & 2) != 0};
        view.expect_scan(state.model, scan);
      }
    }
  }
}

void batch_sizes(Context& c) {
  MirroredState state(c);
  std::vector<Op> ops;
  for (int i = 0; i < 500; ++i) {
    const auto n = static_cast<uint64_t>(i);
    ops.push_back(
        put("k" + std::to_string(i), make_entry(1, n, static_cast<size_t>(i * 7 % 300)).data));
  }
  state.write(std::move(ops));
  ViewDriver view(state.driver);
  for (bool reverse : {false, true}) {
    for (uint32_t cap : {1u, 2u, 7u, 1000u}) {
      for (uint64_t bytes :
           {uint64_t{0}, uint64_t{1}, uint64_t{200}, uint64_t{5000}, uint64_t{1} << 30}) {
        const Step step("with cap " + show(cap) + " and bytes_max " + show(bytes));
        view.expect_scan(state.model, {.reverse = reverse, .cap = cap, .bytes_max = bytes});
      }
    }
  }
}

// Seeks to each key that is inside the bounds, or to each one that is not.
void seek_everywhere(Context& c, bool inside) {
  MirroredState state(c);
  fill(state);
  ViewDriver view(state.driver);
  for (bool reverse : {false, true}) {
    for (const auto& [lower, upper] :
         Pairs{{"", ""}, {"a", "b"}, {"aa", "bb"}, {"ab", "\xFF"}, {"b", "a"}}) {
      const Scan scan{.lower = lower, .upper = upper, .reverse = reverse, .cap = 2};
      IterDriver iter(state.driver.api(), view.handle(), scan);
      for (const std::string& key : {""s, "\0"s, "a"s, "a\0"s, "aa"s, "ab"s, "b"s, "bz"s, "\x7F"s,
                                     "\xFF"s, "\xFF\xFF\xFF"s, ""s}) {
        if (inside != (key >= lower && (upper.empty() || key < upper))) continue;
        const Step step(describe(scan) + ", after iter_seek(" + show(key) + ")");
        iter.seek(key);
        expect_pairs(iter.rest(), expected_pairs(state.model, scan, key));
      }
    }
  }
}

void seek_in_the_middle(Context& c) {
  MirroredState state(c);
  fill(state);
  ViewDriver view(state.driver);
  for (bool reverse : {false, true}) {
    const Scan scan{.reverse = reverse, .cap = 1};
    IterDriver iter(state.driver.api(), view.handle(), scan);
    Pairs got;
    for (int i = 0; i < 3; ++i) iter.next(&got);
    for (const std::string& key : {"a"s, "\0"s, "\xFF"s, "b"s, "b"s}) {
      const Step step(describe(scan) + " that is in use, after iter_seek(" + show(key) + ")");
      iter.seek(key);
      got.clear();
      for (int i = 0; i < 2; ++i) iter.next(&got);
      Pairs expected = expected_pairs(state.model, scan, key);
      expected.resize(2);
      expect_pairs(got, expected);
    }
  }
}

void slices_live_until_next_call(Context& c) {
  MirroredState state(c);
  std::vector<Op> ops;
  for (int i = 0; i < 100; ++i)
    ops.push_back(put("key" + std::to_string(i), std::string(100, 'v')));
  state.write(std::move(ops));
  ViewDriver view(state.driver);
  kvs_iter_options options{};
  options.struct_size = sizeof options;
  kvs_iter* iter = nullptr;
  const kvs_state_api& api = state.driver.api();
  expect_call("iter_open", KVS_OK, api.iter_open, view.handle(), &options, &iter);
  kvs_pair pairs[64];
  uint32_t n = 0;
  expect_call("iter_next", KVS_OK, api.iter_next, iter, pairs, 64u, uint64_t{1} << 20, &n);
  Pairs expected = expected_pairs(state.model, {});
  expected.resize(n);
  for (int i = 0; i < 50; ++i) state.write({put("new" + std::to_string(i), std::string(300, 'w'))});
  (void)view.scan({.reverse = true});
  (void)view.get("key5");
  Pairs found;
  for (uint32_t i = 0; i < n; ++i)
    found.emplace_back(sdk::view(pairs[i].key), sdk::view(pairs[i].value));
  api.iter_close(iter);
  const Step step("reading the slices again after writes, a view_get and another iterator");
  expect_pairs(found, expected);
}

void several_iterators(Context& c) {
  MirroredState state(c);
  fill(state);
  ViewDriver view(state.driver);
  const Scan forward{.cap = 1};
  const Scan backward{.reverse = true, .cap = 1};
  IterDriver a(state.driver.api(), view.handle(), forward);
  IterDriver b(state.driver.api(), view.handle(), backward);
  IterDriver other(state.driver.api(), view.handle(), forward);
  Pairs from_a;
  Pairs from_b;
  const Step step("three iterators of one view, used in turn");
  for (size_t i = 0; i <= kSortedKeys.size(); ++i) {
    a.next(&from_a);
    b.next(&from_b);
  }
  expect_pairs(from_a, expected_pairs(state.model, forward));
  expect_pairs(from_b, expected_pairs(state.model, backward));
  expect_pairs(other.rest(), from_a);
}

void unknown_iter_flag(Context& c) {
  allow_host_bug();
  StateDriver state(c);
  ViewDriver view(state);
  for (const uint32_t flag : kUnknownFlags) {
    const Step step("with the unknown flag " + show_flags(flag));
    const kvs_iter_options options{sizeof options, KVS_ITER_REVERSE | flag, 0, 0, {}, {}};
    kvs_iter* iter = nullptr;
    expect_call("iter_open", KVS_E_UNSUPPORTED, state.api().iter_open, view.handle(), &options,
                &iter);
    KIT_REQUIRE(iter == nullptr, "iter_open failed but changed *out");
  }
}

}  // namespace

void add_iterator_cases(Suite& suite) {
  suite.add({
      {"iter-bounds",
       "An iterator includes its lower bound and excludes its upper one, in both directions.",
       kMust, kState, bounds},
      {"iter-batch-sizes",
       "iter_next keeps cap and bytes_max, and they do not change the sequence of pairs.", kMust,
       kState, batch_sizes},
      {"iter-seek", "A seek continues at or after its key, and in reverse at or before it.", kMust,
       kState, [](Context& c) { seek_everywhere(c, true); }},
      {"iter-seek-outside-bounds",
       "After a seek outside the bounds, no pair is outside them or on the wrong side of the key.",
       kMust, kState, [](Context& c) { seek_everywhere(c, false); }},
      {"iter-seek-in-the-middle", "An iterator that is in use can seek forwards and backwards.",
       kMust, kState, seek_in_the_middle},
      {"iter-slices-live-until-next-call",
       "The slices from iter_next are valid until the next call on that iterator.", kMust, kState,
       slices_live_until_next_call},
      {"iter-several-on-one-view", "The iterators of one view are independent.", kMust, kState,
       several_iterators},
      {"iter-unknown-flag-is-refused", "iter_open with an unknown flag is UNSUPPORTED.", kMust,
       kState, unknown_iter_flag},
  });
}

}  // namespace kvstore::check
