// The command line of grpc-load.  See README.md.
#include <algorithm>
#include <charconv>
#include <iostream>
#include <map>
#include <stdexcept>
#include <string>
#include <vector>

#include "run.hpp"

namespace kvstore::bench {
namespace {

constexpr std::string_view kUsage = R"(Usage: grpc-load WORKLOAD --port N [OPTION...]

Runs a workload through etcd's gRPC API on 127.0.0.1, and prints the results as JSON.
It overwrites keys under /registry/pods/bench/ and compacts the history: use a new cluster.
Workloads: put1 put64 put256 txn4k put64k watch100 get64 firstpage pages
  --seconds N     duration (60)
  --key-factor N  multiplies the number of keys (1)
  --wait          after the preload, print "ready" and wait for a line of input
  --keys N, --value-bytes N, --connections N, --callers N
                  replace the workload's figures; callers is the total of calls in flight
)";

uint64_t positive(const std::string& option, const std::string& text) {
  uint32_t value = 0;
  const char* end = text.data() + text.size();
  if (std::from_chars(text.data(), end, value).ptr != end || value == 0) {
    throw std::runtime_error("invalid " + option + " '" + text + "': use a positive integer");
  }
  return value;
}

int run(const std::vector<std::string>& arguments) {
  if (arguments.empty() || std::ranges::count(arguments, "--help") > 0) {
    std::cout << kUsage;
    return arguments.empty() ? 2 : 0;
  }
  const Workload* found = std::ranges::find(kWorkloads, arguments[0], &Workload::name);
  if (found == std::end(kWorkloads)) {
    throw std::runtime_error("unknown workload '" + arguments[0] + "': see --help");
  }
  Workload workload = *found;
  uint64_t port = 0;
  uint64_t key_factor = 1;
  bool waits = false;
  const std::map<std::string, uint64_t*> numbers = {{"--port", &port},
                                                    {"--seconds", &workload.seconds},
                                                    {"--key-factor", &key_factor},
                                                    {"--keys", &workload.keys},
                                                    {"--value-bytes", &workload.value_bytes},
                                                    {"--connections", &workload.connections},
                                                    {"--callers", &workload.callers}};
  for (size_t i = 1; i < arguments.size(); ++i) {
    const std::string& option = arguments[i];
    if (option == "--wait") {
      waits = true;
    } else if (numbers.contains(option)) {
      *numbers.at(option) = positive(option, ++i < arguments.size() ? arguments[i] : "");
    } else {
      throw std::runtime_error("unknown option '" + option + "': see --help");
    }
  }
  if (port == 0 || port > UINT16_MAX) throw std::runtime_error("use --port with 1 to 65535");
  workload.keys *= key_factor;

  Run load(workload, static_cast<uint16_t>(port));
  load.prepare();
  if (waits) {
    std::cout << "ready" << std::endl;
    if (std::string line; !std::getline(std::cin, line)) return 1;
  }
  Results results = load.measure();
  const bool failed = results.errors > 0;
  std::cout << to_json(std::move(results)) << '\n';
  return failed ? 1 : 0;
}

}  // namespace
}  // namespace kvstore::bench

int main(int argc, char** argv) {
  try {
    return kvstore::bench::run({argv + 1, argv + argc});
  } catch (const std::exception& error) {
    std::cerr << "grpc-load: " << error.what() << '\n';
    return 2;
  }
}
