// Cases about several instances, and about the functions that logs and states have in common.
// Method: each instance gets its own content, and is compared with its own model.
#include <deque>
#include <optional>

#include <kvstore/sdk/slice.hpp>

#include <nlohmann/json.hpp>

#include "crew.hpp"
#include "log_driver.hpp"
#include "state_driver.hpp"

namespace kvstore::check {
namespace {

// A log or a state, whichever is under test.
class Instance {
 public:
  Instance(Context& c, uint64_t number) : number_(number) {
    const Step step(name());
    if (c.kind == kLog) log_.emplace(c, show(number));
    if (c.kind == kState) state_.emplace(c, show(number));
  }

  // Writes content that no other instance has.
  void write() {
    const Step step(name());
    const bool sync = ++writes_ % 16 == 1;
    if (log_) log_->vote(number_ + writes_, number_);
    if (log_) log_->append(1 + number_ % 3, number_, 20, sync);
    if (log_ && writes_ % 16 == 0) log_->compact(log_->model.last().index - 1);
    if (state_) {
      state_->write({put("same", name()), put(name(), show(writes_))}, sync, name());
    }
  }

  void check() {
    const Step step(name());
    log_ ? log_->check() : state_->check();
  }

  kvs_status stats(std::string* json) {
    if (log_) return log_->driver.api().stats(log_->driver.handle(), sdk::append_to_string, json);
    return state_->driver.api().stats(state_->driver.handle(), sdk::append_to_string, json);
  }

  const void* extension(const char* id) {
    if (log_) return log_->driver.api().get_extension(log_->driver.handle(), id);
    return state_->driver.api().get_extension(state_->driver.handle(), id);
  }

 private:
  std::string name() const { return "instance " + show(number_); }

  const uint64_t number_;
  uint64_t writes_ = 0;
  std::optional<MirroredLog> log_;
  std::optional<MirroredState> state_;
};

void two_instances(Context& c) {
  Instance first(c, 1);
  {
    Instance second(c, 2);
    for (Instance* instance : {&first, &second, &first, &second}) instance->write();
    first.check();
    second.check();
  }
  const Step step("after the other instance was closed");
  first.write();
  first.check();
}

void many_instances(Context& c) {
  std::deque<Instance> busy, idle;
  Crew crew;
  for (uint64_t number = 1; number <= 2; ++number) {
    crew.repeat([&instance = busy.emplace_back(c, number)] {
      instance.write();
      instance.check();
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    });
  }
  for (uint64_t number = 3; number <= KVS_STORAGE_INSTANCES_MAX + 8; ++number) {
    if (number > KVS_STORAGE_INSTANCES_MAX) idle.pop_front();
    idle.emplace_back(c, number).write();
  }
  for (; !idle.empty(); idle.pop_front()) {
    idle.front().write();
    idle.front().check();
  }
  crew.finish();
}

void stats_are_json(Context& c) {
  Instance instance(c, 1);
  for (int i = 0; i < 2; ++i) {
    std::string json;
    expect_ok("stats", instance.stats(&json));
    KIT_REQUIRE(nlohmann::json::accept(json) && json[json.find_first_not_of(" \t\r\n")] == '{',
                "stats delivered " + show(json) + ", expected a JSON object");
    instance.write();
  }
}

void unknown_extension(Context& c) {
  Instance instance(c, 1);
  for (const char* id : {"", "no.such.extension/1"}) {
    KIT_REQUIRE(instance.extension(id) == nullptr,
                "get_extension(" + show(id) + ") returned a table, expected NULL");
  }
}

void scrub_cycles_end(Context& c) {
  constexpr int kStepsMax = 10'000;  // about 20 GiB
  Instance instance(c, 1);
  instance.write();
  const auto* scrub = static_cast<const kvs_scrub*>(instance.extension(KVS_SCRUB_ID));
  if (scrub == nullptr) return;
  KIT_REQUIRE(KVS_HAS(scrub, step), "kvs_scrub has no step");
  Crew crew;
  crew.repeat([&instance] { instance.write(); });
  for (int cycles = 0, steps = 0; cycles < 3; ++steps) {
    KIT_REQUIRE(steps < kStepsMax,
                "3 cycles of kvs_scrub did not end in " + show(steps) + " steps");
    const kvs_status status = scrub->step(scrub->ctx, nullptr);
    if (status != KVS_E_END) expect_ok("kvs_scrub.step", status);
    if (status == KVS_E_END) ++cycles;
    if (KVS_HAS(scrub, check_files))
      expect_call("kvs_scrub.check_files", KVS_OK, scrub->check_files, scrub->ctx);
  }
  crew.finish();
  instance.check();
}

}  // namespace

void add_instance_cases(Suite& suite) {
  suite.add({
      {"two-instances-are-independent", "Two instances in one process share no data.", kMust,
       kStorage, two_instances},
      {"many-instances",
       "64 instances can be open at once, and are created and closed while others are in use.",
       kMust, kStorage, many_instances},
      {"scrub-cycles-end",
       "kvs_scrub, if offered, ends its cycles during writes, and changes nothing.", kMust,
       kStorage, scrub_cycles_end},
      {"stats-are-json", "stats delivers a JSON object.", kMust, kStorage, stats_are_json},
      {"unknown-extension-is-null", "get_extension returns NULL for an unknown id.", kMust,
       kStorage, unknown_extension},
  });
}

}  // namespace kvstore::check
