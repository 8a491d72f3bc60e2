// Goal: ranges cached as empty are empty, and transactions skip them: a queue is not read from its
// first deleted key each time.
// Method: random scans and puts against a set of keys; a store that notes where scans begin.
#include "kv/apply/empty_ranges.hpp"

#include <random>
#include <set>

#include "kv_testing.hpp"

namespace kvstore::kv::test::empty_ranges_test {
namespace {

// Forwards to a memory store.
class ScanNotes final : public Store {
 public:
  std::vector<std::string> begins;

  Status get_many(uint32_t table, std::span<const Bytes> keys, const GetManySink& sink) override {
    return store_.get_many(table, keys, sink);
  }
  Status write(std::span<const WriteOp> ops, const AppliedMark& applied) override {
    for (const WriteOp& op : ops) {
      if (op.table == kTableUser && op.kind == WriteOp::Kind::kDeleteRange)
        begins.push_back(op.key);
    }
    return store_.write(ops, applied);
  }
  Status replace_all(const PairSource& pairs, const AppliedMark& applied) override {
    return store_.replace_all(pairs, applied);
  }
  Result<std::unique_ptr<View>> open_view() override {
    return std::unique_ptr<View>(std::make_unique<Noting>(this, store_.open_view().value()));
  }

 private:
  class Noting final : public View {
   public:
    Noting(ScanNotes* notes, std::unique_ptr<View> view) : notes_(notes), view_(std::move(view)) {}
    Result<AppliedMark> applied() override { return view_->applied(); }
    Status get(uint32_t table, Bytes key, const GetSink& sink) override {
      return view_->get(table, key, sink);
    }
    Status scan(const ScanOptions& options, const ScanSink& sink) override {
      if (options.table == kTableUser)
        notes_->begins.push_back(options.reverse ? options.upper : options.lower);
      return view_->scan(options, sink);
    }
    Result<std::unique_ptr<Cursor>> cursor(const ScanOptions& options) override {
      return view_->cursor(options);
    }

   private:
    ScanNotes* notes_;
    std::unique_ptr<View> view_;
  };
  MemoryStore store_;
};

std::string key_of(uint64_t n) {
  return std::string(1, static_cast<char>('a' + n % 26));
}

}  // namespace

TEST_CASE("no existing key is skipped and no empty range is scanned twice") {
  std::mt19937_64 random(1);
  EmptyRanges known;
  std::set<std::string, std::less<>> keys;
  for (int i = 0; i < 20'000; i++) {
    const std::string key = key_of(random());
    if (random() % 3 == 0) {
      keys.insert(key);
      known.on_put(key);
    } else if (random() % 2 == 0) {
      keys.erase(key);
    }
    const bool reverse = random() % 2 == 0;
    KeyInterval wanted(random() % 5 == 0 ? "" : key_of(random()),
                       random() % 5 == 0 ? "" : key_of(random()));
    if (wanted.empty()) continue;
    const auto begin = keys.lower_bound(wanted.lower);
    const auto end = wanted.upper.empty() ? keys.end() : keys.lower_bound(wanted.upper);
    KeyInterval rest = wanted;
    if (!known.skip(&rest, reverse)) {
      REQUIRE(begin == end);
      continue;
    }
    KeyInterval empty = rest;
    if (begin != end) {
      const std::string& first = reverse ? *std::prev(end) : *begin;
      REQUIRE(rest.contains(first));
      (reverse ? empty.lower : empty.upper) = reverse ? first + '\0' : first;
    }
    if (empty.empty()) continue;
    known.add(empty);
    KeyInterval again = wanted;
    REQUIRE(known.skip(&again, reverse) == (begin != end));
    if (begin != end) REQUIRE((reverse ? again.upper == empty.lower : again.lower == empty.upper));
  }
  for (size_t i = 0; i <= EmptyRanges::kRangesMax; i++) {
    const std::string lower = "r" + std::to_string(2'000'000 + 2 * i);
    known.add({lower, lower + "!"});
    REQUIRE(known.count() <= EmptyRanges::kRangesMax);
  }
}

TEST_CASE("the first key of a queue is found after the deleted ones") {
  ScanNotes store;
  auto machine = StateMachine::open(&store, wire::kVersionMax).value();
  uint64_t index = 0;
  const auto apply = [&](std::vector<Op> ops) {
    const std::string command = encode_command(txn(std::move(ops)));
    const LogEntry entry{1, ++index, LogEntry::Kind::kCommand, command};
    std::vector<CommandResult> results;
    REQUIRE(machine->apply(std::span(&entry, 1), &results).ok());
    return results[0];
  };
  apply({put("q1", ""), put("q2", ""), put("q3", ""), put("q4", "")});
  store.begins.clear();
  Op take = del(prefix("q"), kOpPrev);
  take.limit = 1;
  for (const char* key : {"q1", "q2", "q3"}) CHECK(apply({take}).ops[0].items[0].key == key);
  // Each round scans twice: for the read and for the delete.
  CHECK(store.begins == std::vector<std::string>{"q", "q1", "q1", "q2", "q2", "q3"});
  apply({put("q0", "")});
  CHECK(apply({take}).ops[0].items[0].key == "q0");
}

}  // namespace kvstore::kv::test::empty_ranges_test
