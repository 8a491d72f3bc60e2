// kvstore-plugin-check: checks that a plugin keeps the contract of its interface.
#include "abi/abi_cases.hpp"
#include "runner/runner.hpp"
#include "storage/cases.hpp"

int main(int argc, char** argv) {
  using namespace kvstore::check;
  Suite suite;
  add_abi_cases(suite, kLog, use_log_once);
  add_abi_cases(suite, kState, use_state_once);
  add_storage_cases(suite);
  return run(argc, argv, suite);
}
