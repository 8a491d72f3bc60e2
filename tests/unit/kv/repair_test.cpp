// Goal: a copy of a damaged state has every intact key, names the others, and is a usable state.
// Method: random logs fill a store, and a view refuses random pairs of it.
#include <set>

#include "command_generator.hpp"
#include "kv/records/renewal_table.hpp"
#include "kv/repair/intact_copy.hpp"
#include "kv/repair/lost_keys.hpp"
#include "kv/repair/merged_copy.hpp"
#include "support/damaged_view.hpp"

namespace kvstore::kv::test::repair_test {
namespace {

using kvstore::test::DamagedView;
using kvstore::test::PairNames;

constexpr uint64_t kSeeds = 60;

void apply_random_log(Machine& m, Generator& generator, size_t commands) {
  std::vector<CommandResult> results;
  for (size_t i = 0; i < commands; ++i) {
    const std::string bytes = generator.next().encode();
    const LogEntry entry{1, ++m.index, LogEntry::Kind::kCommand, bytes};
    const Status status = m.machine->apply({&entry, 1}, &results);
    REQUIRE_MESSAGE(status.ok(), status.to_string());
  }
}

PairNames choose_pairs(const MemoryData& data, Generator& generator, uint64_t one_in) {
  PairNames chosen;
  for (const auto& [table, pairs] : data.tables) {
    for (const auto& pair : pairs) {
      if (generator.below(one_in) == 0) chosen.emplace(table, pair.first);
    }
  }
  return chosen;
}

PairSink into(MemoryData* copy) {
  return [copy](uint32_t table, Bytes key, Bytes value) {
    CHECK(copy->tables[table].emplace(key, value).second);
    return Status();
  };
}

bool have_equal_pairs(MemoryData a, MemoryData b) {
  for (uint32_t table = 0; table < kTableCount; ++table) {
    if (a.tables[table] != b.tables[table]) return false;
  }
  return true;
}

bool covers(const Loss& loss, const std::string& key) {
  return loss.kind == Loss::Kind::kKeys && key >= loss.gap.lower &&
         (loss.gap.upper.empty() || key < loss.gap.upper);
}

}  // namespace

TEST_CASE("each system record has a row in the table of renewals") {
  Machine m;
  Generator generator(1);
  apply_random_log(m, generator, 400);
  const MemoryData data = m.store.data();
  CHECK(data.tables.at(kTableSystem).size() > 3);
  for (const auto& pair : data.tables.at(kTableSystem))
    CHECK_MESSAGE(find_system_record(pair.first) != nullptr, quote_key(pair.first));
  CHECK(find_system_record("unknown") == nullptr);
}

TEST_CASE("the copy of an intact state has its keys and its history") {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    INFO("seed=" << seed);
    Machine m;
    Generator generator(seed, {.more_keys = 20});
    apply_random_log(m, generator, 200);
    MemoryData copy;
    const auto refuse = [](const Loss& loss) { return corrupt(loss.describe()); };
    CHECK(copy_intact(*m.store.open_view().value(), into(&copy), refuse).ok());
    CHECK(have_equal_pairs(copy, m.store.data()));
  }
}

TEST_CASE("the copy of a damaged state lacks only what it names, and accepts further commands") {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    INFO("seed=" << seed);
    Machine m;
    Generator generator(seed, {.more_keys = 20});
    apply_random_log(m, generator, 200);
    MemoryData original = m.store.data(), copy;
    const PairNames damaged = choose_pairs(original, generator, 10 + seed * 3);
    const bool hides_keys = seed % 2 == 0;
    DamagedView view(m.store.open_view().value(), damaged, hides_keys);
    std::vector<Loss> losses;
    const auto note = [&losses](const Loss& loss) {
      losses.push_back(loss);
      return Status();
    };
    REQUIRE(copy_intact(view, into(&copy), note).ok());
    for (const auto& [key, stored] : original.tables[kTableUser]) {
      INFO(quote_key(key));
      const Record record = decode_record(stored).value();
      const auto found = copy.tables[kTableUser].find(key);
      if (found != copy.tables[kTableUser].end()) {
        CHECK(decode_record(found->second).value().value == record.value);
        continue;
      }
      CHECK(std::ranges::any_of(losses, [&name = key](auto& loss) { return covers(loss, name); }));
      CHECK((hides_keys || record.in_parts() || damaged.contains({kTableUser, key})));
    }
    copy.applied = original.applied;
    m.machine.reset();
    m.store.replace(copy);
    m.reopen();
    apply_random_log(m, generator, 100);
  }
}

TEST_CASE("a state with a lost key applies nothing that may take another branch") {
  const Loss loss{.gap = {"b", key_after("b"), /*is_key=*/true}};
  const auto guarded = [](const char* key) {
    return txn({compare_value(Compare::Op::kEq, key_range(key), "v")}, {put("b", "w")});
  };
  Machine m;
  m.apply({put("b", "v")});
  DamagedView view(m.store.open_view().value(), {{kTableUser, "b"}}, /*hides_keys=*/true);
  const Loss wide{.gap = {"a", "c"}};
  CHECK(overwrites(txn({put("b", "v")}), wide, view));
  CHECK_FALSE(overwrites(txn({put("bb", "v")}), wide, view));
  CHECK(overwrites(txn({put("b", "v")}), loss, view));
  CHECK(overwrites(txn({del(until("a", "c"))}), loss, view));
  CHECK_FALSE(overwrites(txn({put("b", "", kOpKeepValue)}), loss, view));
  CHECK_FALSE(overwrites(txn({put("ba", "v")}), loss, view));
  CHECK_FALSE(overwrites(guarded("a"), loss, view));
  LostKeys lost;
  lost.add(loss);
  CHECK(lost.admits(txn({put("b", "v")})));
  CHECK(lost.admits(guarded("a")));
  CHECK_FALSE(lost.admits(txn({nest(guarded("b"))})));
  CHECK(lost.admits(txn({del("b")})));
  CHECK_FALSE(lost.admits(guarded("a")));  // the revisions may differ from here on
}

TEST_CASE("replicas with different damage merge into the original") {
  for (uint64_t seed = 1; seed <= kSeeds; ++seed) {
    INFO("seed=" << seed);
    Machine m;
    Generator generator(seed, {.more_keys = 20});
    apply_random_log(m, generator, 200);
    const PairNames first = choose_pairs(m.store.data(), generator, 5);
    PairNames second = choose_pairs(m.store.data(), generator, 5);
    std::erase_if(second, [&first](const auto& name) { return first.contains(name); });
    const auto merge = [&m, &first](const PairNames& other, MemoryData* copy) {
      DamagedView a(m.store.open_view().value(), first), b(m.store.open_view().value(), other);
      const RunSource sources[] = {std::bind_front(read_run, std::ref(a)),
                                   std::bind_front(read_run, std::ref(b))};
      return copy_merged(sources, into(copy));
    };
    MemoryData copy, partial;
    CHECK(merge(second, &copy).ok());
    CHECK(have_equal_pairs(copy, m.store.data()));
    second.insert(*first.begin());
    CHECK(merge(second, &partial).code() == Code::kCorrupt);
  }
}

}  // namespace kvstore::kv::test::repair_test
