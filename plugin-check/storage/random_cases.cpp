// Cases with random operations.  Method: --seed chooses them, and a model gives their results.
#include <algorithm>
#include <memory>

#include "log_driver.hpp"
#include "scripts.hpp"
#include "state_driver.hpp"

namespace kvstore::check {
namespace {

void log_random(Context& c) {
  MirroredLog log(c);
  LogScript script(c.seed);
  Random random(c.seed + 17);
  for (int i = 0; i < 1500; ++i) {
    log.apply(script.next());
    if (random.chance(3)) log.check();
    if (random.chance(1)) log.check_after_reopen();
  }
  log.check_after_reopen();
}

void state_random(Context& c) {
  MirroredState state(c);
  StateScript script(c.seed);
  Random& random = script.random();
  std::vector<std::pair<StateModel, std::unique_ptr<ViewDriver>>> views;
  for (int i = 0; i < 1500; ++i) {
    const Step step("at random step " + show(i));
    if (random.chance(1)) {
      state.restore(script.next_restore());
    } else {
      state.apply(script.next());
    }
    if (random.chance(2)) {
      state.check_durable_mark();
    }
    if (random.chance(3)) state.check();
    if (random.chance(5) && views.size() < 8) {
      views.emplace_back(state.model,
                         std::make_unique<ViewDriver>(state.driver.api(), state.driver.handle()));
    }
    if (random.chance(5) && !views.empty()) {
      const size_t at = random.below(views.size());
      expect_no_difference(difference(views[at].first, views[at].second->contents()),
                           "in a view that was opened earlier: ");
      views.erase(views.begin() + static_cast<std::ptrdiff_t>(at));
    }
    if (random.chance(1)) {
      views.clear();
      state.check_after_reopen();
    }
  }
  views.clear();
  state.check_after_reopen();
}

std::string short_key(Random& random) {
  std::string key(random.below(5), '\0');
  for (char& byte : key) byte = "\0ab\xff"[random.below(4)];
  return key;
}

// A view with a random iterator, and the pairs that they must return.
class OpenScan {
 public:
  OpenScan(MirroredState& state, Random& random)
      : scan_{.table = static_cast<uint32_t>(random.below(2)),
              .lower = random.chance(50) ? "" : short_key(random),
              .upper = random.chance(50) ? "" : short_key(random),
              .reverse = random.chance(50),
              .cap = 3},
        table_(state.model.tables[scan_.table]),
        view_(state.driver.api(), state.driver.handle()),
        iter_(state.driver.api(), view_.handle(), scan_) {
    pairs_ = expected_pairs(state.model, scan_);
    next_ = pairs_.begin();
  }

  void step(Random& random) {
    const std::string key = short_key(random);
    const Step step(describe(scan_) + ", in a view that was opened before later writes");
    view_.expect_get(key, table_.contains(key) ? std::optional(table_.at(key)) : std::nullopt,
                     scan_.table);
    if (random.chance(25)) {
      iter_.seek(key);
      next_ = std::ranges::find_if(pairs_, [&](const auto& pair) {
        return scan_.reverse ? pair.first <= key : pair.first >= key;
      });
    }
    Pairs found;
    iter_.next(&found);
    const auto count = std::min(std::max<ptrdiff_t>(std::ssize(found), 1), pairs_.end() - next_);
    expect_pairs(found, {next_, next_ + count});
    next_ += count;
  }

 private:
  const Scan scan_;
  const StateModel::Table table_;
  ViewDriver view_;
  IterDriver iter_;
  Pairs pairs_;
  Pairs::iterator next_;
};

Op short_op(Random& random) {
  const auto table = static_cast<uint32_t>(random.below(2));
  const std::string key = short_key(random);
  if (random.chance(1)) return del_range(key, short_key(random), table);
  if (random.chance(3)) return del_range(key, key + "b", table);
  if (random.chance(20)) return del(key, table);
  return put(key, make_entry(1, random.below(1000), random.below(600)).data, table);
}

void random_iterators(Context& c) {
  MirroredState state(c);
  Random random(c.seed);
  std::array<std::unique_ptr<OpenScan>, 6> scans;
  for (int i = 0; i < 3000; ++i) {
    state.write({short_op(random), short_op(random), short_op(random)}, random.chance(1));
    for (std::unique_ptr<OpenScan>& scan : scans) {
      if (!scan || random.chance(2)) scan = std::make_unique<OpenScan>(state, random);
      scan->step(random);
    }
  }
  state.check();
}

}  // namespace

void add_random_cases(Suite& suite) {
  suite.add({
      {"log-random-operations",
       "Random writes, compactions, resets and reopens have the results of a model.", kMust, kLog,
       log_random},
      {"state-random-operations",
       "Random writes, restores, views and reopens have the results of a model.", kMust, kState,
       state_random},
      {"state-random-iterators",
       "Iterators that stay open during random writes keep the pairs of their views.", kMust,
       kState, random_iterators},
  });
}

}  // namespace kvstore::check
