// Goal: a search finds the version of any revision, with few reads.
// Method: chosen and random histories of one key, with and without hints; pages of changed keys.
#include "kv/read/versions.hpp"

#include <algorithm>
#include <map>
#include <random>

#include "counting_view.hpp"
#include "kv/records/version_hints.hpp"
#include "kv/watch/change_reader.hpp"
#include "support/paging.hpp"
#include "value_at.hpp"

namespace kvstore::kv::test::versions_test {

TEST_CASE("an old page skips the newest values where most keys have changed") {
  Machine m;
  SUBCASE("with heads that have the revisions") {
    m.store.head_bytes = 48;
  }
  SUBCASE("with shorter ones") {
    m.store.head_bytes = 2;
  }
  std::vector<Op> creates, changes;
  std::vector<std::string> expected;
  for (int i = 1000; i < 1600; i++) {
    const std::string key = std::to_string(i), value = key + std::string(1000, 'o');
    const bool is_late = i % 37 == 0, is_in_changed_run = i / 100 % 2 == 0;
    if (!is_late) creates.push_back(put(key, value));
    if (!is_late) expected.push_back(key + value);
    if (i % 13 == 0) {
      changes.push_back(del(key));
    } else if (is_late || is_in_changed_run != (i % 10 == 0)) {
      changes.push_back(put(key, std::string(1000, 'n')));
    }
  }
  m.apply(creates);
  m.apply(changes);
  for (const uint32_t flags : {0u, kOpReverse}) {
    for (const uint64_t limit : {0u, 12u, 13u, 150u}) {
      ReadCounts counts;
      CountingView view(m.store.open_view().value(), &counts);
      std::vector<std::string> found;
      Range rest = all();
      for (bool more = true; more;) {
        auto page = scan_items(view, 1, rest, flags, limit, UINT64_MAX, [&](const ItemView& item) {
          found.push_back(std::string(item.key).append(item.value));
          return true;
        });
        REQUIRE(page);
        more = page->more;
        if (more) rest = continue_range(rest, page->cursor, flags != 0);
      }
      CHECK((found == expected));
      if (limit == 0) CHECK((counts.scanned_values > 250 && counts.scanned_values < 350));
    }
    std::ranges::reverse(expected);
  }
}

TEST_CASE("short runs of changed keys do not restart the scan of an old page") {
  Machine m;
  std::vector<Op> creates, changes;
  for (int i = 1000; i < 1600; i++) {
    creates.push_back(put(std::to_string(i), "old"));
    if (i / 20 % 2 == 0) changes.push_back(put(std::to_string(i), "new"));
  }
  m.apply(creates);
  m.apply(changes);
  ReadCounts counts;
  CountingView view(m.store.open_view().value(), &counts);
  size_t found = 0;
  REQUIRE(scan_items(view, 1, all(), 0, 0, UINT64_MAX, [&](const ItemView& item) {
    found += item.value == "old" ? 1 : 0;
    return true;
  }));
  CHECK(found == creates.size());
  CHECK(counts.head_scans == 1);
}

TEST_CASE("every version of a key is found with few reads") {
  constexpr uint64_t kVersions = 2000;
  int reads_max = 2 * 11;  // 2 log2(kVersions)
  VersionHints hints, few_hints(1024);
  Machine m;
  SUBCASE("by its links") {}
  SUBCASE("by its hints") {
    m.store.version_hints = &hints;
    reads_max = 1;
  }
  SUBCASE("after most hints were dropped") {
    m.store.version_hints = &few_hints;
  }
  std::vector<Command> puts;
  for (uint64_t i = 1; i <= kVersions; i++) {
    // The key is not always first in its revision, and some revisions do not change it.
    puts.push_back(txn({put("other", ""), put("k", std::to_string(puts.size() + 1))}));
    if (i % 7 == 0) puts.push_back(txn({put("other", "")}));
    if (i % 5 == 0) puts.push_back(txn({put("k", std::to_string(puts.size() + 1))}));
  }
  m.apply(puts);
  ReadCounts counts;
  CountingView view(m.store.open_view().value(), &counts);
  const uint64_t newest = m.machine->revision();
  uint64_t expected = newest;
  for (uint64_t at = newest; at > 0; at--) {
    while (expected > at || std::get<Txn>(puts[expected - 1]).then_ops.back().range.key != "k")
      expected--;
    counts.reads = 0;
    std::string value;
    REQUIRE(read_item(view, at == newest ? 0 : at, "k", [&](const ItemView& item) {
              value = item.value;
              return true;
            }).ok());
    REQUIRE(value == std::to_string(expected));
    REQUIRE(counts.reads <= reads_max);
  }

  // Reading all versions in order, as a watch does, costs about two reads each.
  counts.reads = 0;
  uint64_t found = 0;
  auto read = read_changes(view, {1, 0}, {.range = key_range("k")}, [&](const ChangeView& c) {
    found++;
    return c.now.value == std::to_string(c.revision);
  });
  REQUIRE(read.ok());
  CHECK_FALSE(read->more);
  CHECK(found >= kVersions);
  CHECK(counts.reads <= static_cast<int>(3 * found));
}

TEST_CASE("the hints of another store never lead to a wrong version") {
  std::mt19937 random(7);
  VersionHints hints;
  for (int round = 0; round < 100; round++) {
    Machine machines[2];
    std::map<Machine*, std::vector<std::string>> values;  // by revision, from 1
    for (Machine& m : machines) {
      m.store.version_hints = &hints;
      for (int i = 0; i < 60; i++) {
        const std::string value = std::to_string(random());
        const auto dice = i == 0 ? 1 : random() % 40;
        std::vector<Op> ops = {put("other", value)};
        if (dice == 0) ops = {del(all()), put("k", value)};
        if (dice % 3 != 0) ops.insert(dice % 3 == 1 ? ops.begin() : ops.end(), put("k", value));
        m.apply(ops);
        values[&m].push_back(ops.size() == 2 ? value : values[&m].back());
      }
    }
    for (const auto& [m, expected] : values) {
      for (uint64_t at = 1; at < expected.size(); at++)
        REQUIRE(value_at(*m, "k", at) == expected[at - 1]);
    }
  }
}

TEST_CASE("reusing the previous search path finds every version, even of a recreated key") {
  std::mt19937 random(7);
  for (int round = 0; round < 200; round++) {
    Machine m;
    std::vector<std::string> expected = {"not_found"};
    while (expected.size() < 60) {
      const std::string value = std::to_string(expected.size());
      const auto dice = random() % 6;
      const bool exists = expected.back() != "not_found";
      std::vector<Op> ops = {put("other", value)};
      if (dice == 0) ops = {put("other", value), del("k")};
      if (dice == 1) ops = {del(all()), put("k", value)};
      if (dice > 2) ops.push_back(put("k", value));
      m.apply(ops);
      expected.push_back(dice == 0               ? "not_found"
                         : dice == 1 || dice > 2 ? value
                         : exists                ? expected.back()
                                                 : "not_found");
    }
    auto view = m.store.open_view();
    VersionFinder finder(view->get());
    VersionFinder::SearchPath way;
    for (uint64_t at = 1; at < expected.size(); at += random() % 3) {
      std::string value = "not_found";
      const Status s = finder.find(
          "k", at, [&](const Record& record) { value = record.value; }, &way);
      REQUIRE((s.ok() || s.code() == Code::kNotFound));
      REQUIRE(value == expected[at]);
    }
  }
}

}  // namespace kvstore::kv::test::versions_test
