// kvstore-plugin-check: checks that a plugin keeps the contract of its interface.
#include "abi/abi_cases.hpp"
#include "api/cases.hpp"
#include "runner/runner.hpp"
#include "storage/cases.hpp"
#include "transport/cases.hpp"

int main(int argc, char** argv) {
  using namespace kvstore::check;
  Suite suite;
  add_abi_cases(suite, kLog, use_log_once);
  add_abi_cases(suite, kState, use_state_once);
  add_abi_cases(suite, kTransport, use_transport_once);
  add_abi_cases(suite, kApi, use_api_once);
  add_storage_cases(suite);
  add_transport_cases(suite);
  add_api_cases(suite);
  return run(argc, argv, suite);
}
