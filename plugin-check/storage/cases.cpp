#include "cases.hpp"

#include "log_driver.hpp"
#include "state_driver.hpp"

namespace kvstore::check {

// One for each file of cases.
void add_open_cases(Suite& suite);
void add_instance_cases(Suite& suite);
void add_log_cases(Suite& suite);
void add_log_edge_cases(Suite& suite);
void add_state_cases(Suite& suite);
void add_key_cases(Suite& suite);
void add_iterator_cases(Suite& suite);
void add_restore_cases(Suite& suite);
void add_concurrency_cases(Suite& suite);
void add_random_cases(Suite& suite);
void add_durability_cases(Suite& suite);
void add_crash_cases(Suite& suite);
void add_fault_cases(Suite& suite);
void add_full_disk_cases(Suite& suite);
void add_damage_cases(Suite& suite);
void add_space_cases(Suite& suite);
void add_value_cases(Suite& suite);
void add_perf_cases(Suite& suite);

void add_storage_cases(Suite& suite) {
  add_open_cases(suite);
  add_instance_cases(suite);
  add_log_cases(suite);
  add_log_edge_cases(suite);
  add_state_cases(suite);
  add_key_cases(suite);
  add_iterator_cases(suite);
  add_restore_cases(suite);
  add_concurrency_cases(suite);
  add_random_cases(suite);
  add_durability_cases(suite);
  add_crash_cases(suite);
  add_fault_cases(suite);
  add_full_disk_cases(suite);
  add_damage_cases(suite);
  add_space_cases(suite);
  add_value_cases(suite);
  add_perf_cases(suite);
}

namespace {

template <typename Table, typename Handle>
kvs_status open_for_trial(Context& c, const Table& table, const Trial& trial, Handle** out) {
  static int count = 0;
  const OpenOptions options(c.sub("trial" + show(++count)), trial.config, KVS_STORAGE_CREATE);
  return table.open(trial.host, trial.place(options.get()), out, trial.err);
}

}  // namespace

kvs_status use_log_once(Context& c, const Trial& trial) {
  kvs_log* handle = nullptr;
  const kvs_status status = open_for_trial(c, *c.plugin.log, trial, &handle);
  if (status != KVS_OK) return status;
  MirroredLog log(c, handle);
  log.append(20, 1);
  log.compact(5);
  log.check();
  return KVS_OK;
}

kvs_status use_state_once(Context& c, const Trial& trial) {
  kvs_state* handle = nullptr;
  const kvs_status status = open_for_trial(c, *c.plugin.state, trial, &handle);
  if (status != KVS_OK) return status;
  MirroredState state(c, handle);
  state.write({put("a", "1"), put("b", "2")}, true);
  RestoreDriver(state.driver).put(0, {{"aborted", "restore"}});
  state.check();
  state.restore({});
  state.check();
  return KVS_OK;
}

}  // namespace kvstore::check
