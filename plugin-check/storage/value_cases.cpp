// Cases about large values, which a state may keep apart from their keys and share between them.
// Method: a model.  A plugin without APPEND_STORED gets whole values, so the cases apply to all.
#include <string>
#include <vector>

#include "disk_usage.hpp"
#include "recorded_run.hpp"
#include "scripts.hpp"

namespace kvstore::check {
namespace {

std::string value_of(uint64_t number, size_t bytes) {
  return make_entry(1, number, bytes).data;
}

// Collects the operations of a batch, and applies each to a model at once.
class BatchBuilder {
 public:
  explicit BatchBuilder(StateModel* model) : model_(*model) {
    batch_.at = model_.applied = {1, model_.applied.index + 1};
  }

  BatchBuilder& add(Op op) {
    model_.apply({{op}, batch_.at, "", false});
    batch_.ops.push_back(std::move(op));
    return *this;
  }
  // Puts `prefix`, followed by the value of `source` in table 0.
  BatchBuilder& share(std::string key, uint32_t table, const std::string& prefix,
                      const std::string& source) {
    const std::string stored = model_.get(source).value_or("");
    Op op = put(std::move(key), prefix + stored, table);
    op.suffix = {0, source, stored.size()};
    return add(std::move(op));
  }
  const Batch& batch() const { return batch_; }

 private:
  StateModel& model_;
  Batch batch_;
};

void append_stored(Context& c) {
  MirroredState state(c);
  for (const size_t bytes : {size_t{0}, size_t{1}, size_t{500}, size_t{5000}, size_t{1} << 20}) {
    const Step step("with values of " + show(bytes) + " bytes");
    state.write({put("a", value_of(1, bytes)), put("b", value_of(2, bytes))}, true);
    BatchBuilder write(&state.model);
    write.share("from a synced value", 1, "old ", "a").add(put("a", value_of(3, bytes)));
    write.share("from the same batch", 1, std::string(700, 'p'), "a");
    write.share("a", 0, "from itself ", "a").share("a", 0, "", "a");
    write.share("from an absent key", 1, "nothing", "absent");
    write.share("outlives its source", 1, "", "b").add(del_range("b", "c"));
    write.share("from a deleted range", 1, "nothing", "b");
    state.driver.apply(write.batch());
    state.check_after_reopen();
    expect_value("get_many", state.driver.get_many({"a"}).at(0), state.model.tables[0]["a"]);
  }
}

// Overwrites keys of table 0 and keeps their old values in table 1, as the host does.
Batch overwrite(StateModel* model, Random& random, uint64_t keys, size_t bytes_max) {
  BatchBuilder write(model);
  const uint64_t index = model->applied.index;
  for (uint64_t i = random.below(4); i < 4; ++i) {
    const std::string key = show(random.below(keys));
    write.share(show(1'000'000 + index) + "/" + show(i), 1, key, key);
    write.add(random.chance(10) ? del(key)
                                : put(key, value_of(index * 4 + i, random.below(bytes_max))));
  }
  if (index % 16 == 0) write.add(del_range("", show(1'000'000 + index - 8), 1));
  return write.batch();
}

void shared_values_and_views(Context& c) {
  MirroredState state(c);
  Random random(c.seed);
  const auto write = [&] {
    for (int i = 0; i < 300; ++i)
      state.driver.apply(overwrite(&state.model, random, 300, 64 << 10));
  };
  write();
  {
    const StateModel earlier = state.model;
    ViewDriver view(state.driver);
    write();
    state.driver.sync();
    wait_until_smaller(state.driver.dir(), bytes_below(state.driver.dir()) / 2);
    const Step step("in a view that was opened before most of its values were deleted");
    view.expect_contents(earlier);
  }
  state.check_after_reopen();
}

void power_cut_with_shared_values(Context& c) {
  RecordedState state(c);
  StateModel model;
  Random random(c.seed);
  for (int i = 0; i < 100; ++i) {
    state.call({StateCall::kWrite, overwrite(&model, random, 10, 6000)});
    if (random.chance(20)) state.call(StateHistory::sync_call());
  }
  state.test({kImages / 2});
}

// Every eighth value stays, so a plugin must move them to return the space of the others.
void power_cut_while_space_returns(Context& c) {
  constexpr uint64_t kValues = 96;
  constexpr size_t kBytes = 128 << 10;
  RecordedState state(c);
  StateModel model;
  BatchBuilder puts(&model);
  for (uint64_t i = 0; i < kValues; ++i) puts.add(put(show(i), value_of(i, kBytes)));
  state.call({StateCall::kWrite, puts.batch()});
  state.call(StateHistory::sync_call());
  state.test_from_here();
  BatchBuilder deletes(&model);
  for (uint64_t i = 0; i < kValues; ++i) {
    if (i % 8 == 0) deletes.share(show(i), 1, "kept", show(i));
    deletes.add(del(show(i)));
  }
  state.call({StateCall::kWrite, deletes.batch()});
  wait_until_smaller(state.driver().dir(), kValues * kBytes / 2);
  state.call(StateHistory::next_write(&model, true));
  state.test({kImages / 4});
}

}  // namespace

void add_value_cases(Suite& suite) {
  suite.add({
      {"state-append-stored", "APPEND_STORED adds the value that its key had before the PUT.",
       kMust, kState, append_stored},
      {"state-shared-values-outlive-their-keys",
       "A value stays readable while another key or an older view has it.", kMust, kState | kOnDisk,
       shared_values_and_views},
      {"state-power-cut-with-shared-values",
       "A power cut leaves a prefix of the writes, also of large and shared values.", kMust,
       kState | kOnDisk, power_cut_with_shared_values},
      {"state-power-cut-while-space-returns",
       "A power cut loses nothing while the space of deleted values is reclaimed.", kMust,
       kState | kOnDisk, power_cut_while_space_returns},
  });
}

}  // namespace kvstore::check
