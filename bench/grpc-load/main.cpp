// The command line of grpc-load.  See README.md.
#include <algorithm>
#include <charconv>
#include <csignal>
#include <iostream>
#include <map>
#include <stdexcept>
#include <string>
#include <vector>

#include "kubernetes.hpp"
#include "run.hpp"

namespace kvstore::bench {
namespace {

constexpr std::string_view kUsage = R"(Usage: grpc-load WORKLOAD --port N [OPTION...]

Runs a workload through etcd's gRPC API on 127.0.0.1, and prints the results as JSON.
It overwrites keys under /registry/ and compacts the history: use a new cluster.
Workloads: put1 put64 put256 txn4k put64k watch100 get64 firstpage pages
           txn300 get1000 oldpages hotpage nodepage podpages count kubernetes
  --tls DIR       use mutual TLS, with ca.crt, client.crt and client.key
  --seconds N     duration (60)
  --key-factor N  multiplies the number of keys (1)
  --wait          after the preload, print "ready" and wait for a line of input
  --keys N, --value-bytes N, --connections N, --callers N, --later-puts N
                  replace the workload's figures; callers is the total of calls in flight

The workload kubernetes needs three members on consecutive ports. It prints "kill" and the number
of writes so far when their leader should be killed. Beside --tls and --wait, it takes only:
  --nodes N       size of the simulated cluster (5000)
  --speedup N     shortens the periods of its background work, and thus the run (1)
)";

uint64_t positive(const std::string& option, const std::string& text) {
  uint32_t value = 0;
  const char* end = text.data() + text.size();
  if (std::from_chars(text.data(), end, value).ptr != end || value == 0) {
    throw std::runtime_error("invalid " + option + " '" + text + "': use a positive integer");
  }
  return value;
}

struct CommonOptions {
  uint16_t port = 0;
  std::string tls_dir;
  bool waits = false;
};

CommonOptions parse(const std::vector<std::string>& arguments,
                    std::map<std::string, uint64_t*> numbers) {
  CommonOptions common;
  uint64_t port = 0;
  numbers["--port"] = &port;
  for (size_t i = 1; i < arguments.size(); ++i) {
    const std::string& option = arguments[i];
    if (option == "--wait") {
      common.waits = true;
    } else if (option == "--tls") {
      if (++i == arguments.size()) throw std::runtime_error("--tls needs a directory");
      common.tls_dir = arguments[i];
    } else if (numbers.contains(option)) {
      *numbers.at(option) = positive(option, ++i < arguments.size() ? arguments[i] : "");
    } else {
      throw std::runtime_error("unknown option '" + option + "': see --help");
    }
  }
  if (port == 0 || port > UINT16_MAX) throw std::runtime_error("use --port with 1 to 65535");
  common.port = static_cast<uint16_t>(port);
  return common;
}

// Returns the exit status.
template <typename Load, typename Options, typename... Callbacks>
int run_load(const CommonOptions& common, const Options& options, const Callbacks&... callbacks) {
  EventLoop loop(common.tls_dir);
  Load load(options, &loop, common.port);
  load.prepare();
  if (common.waits) {
    std::cout << "ready" << std::endl;
    if (std::string line; !std::getline(std::cin, line)) return 1;
  }
  Results results = load.measure(callbacks...);
  const bool failed = results.errors > 0;
  std::cout << to_json(std::move(results)) << '\n';
  return failed ? 1 : 0;
}

int run(const std::vector<std::string>& arguments) {
  if (arguments.empty() || std::ranges::count(arguments, "--help") > 0) {
    std::cout << kUsage;
    return arguments.empty() ? 2 : 0;
  }
  if (arguments[0] == "kubernetes") {
    Kubernetes::Options options;
    const CommonOptions common =
        parse(arguments, {{"--nodes", &options.nodes}, {"--speedup", &options.speedup}});
    const auto kill_leader = [](uint64_t writes) { std::cout << "kill " << writes << std::endl; };
    return run_load<Kubernetes>(common, options, kill_leader);
  }
  const Workload* found = std::ranges::find(kWorkloads, arguments[0], &Workload::name);
  if (found == std::end(kWorkloads)) {
    throw std::runtime_error("unknown workload '" + arguments[0] + "': see --help");
  }
  Workload workload = *found;
  uint64_t key_factor = 1;
  const CommonOptions common = parse(arguments, {{"--seconds", &workload.seconds},
                                                 {"--key-factor", &key_factor},
                                                 {"--keys", &workload.keys},
                                                 {"--value-bytes", &workload.value_bytes},
                                                 {"--connections", &workload.connections},
                                                 {"--callers", &workload.callers},
                                                 {"--later-puts", &workload.later_puts}});
  workload.keys *= key_factor;
  return run_load<Run>(common, workload);
}

}  // namespace
}  // namespace kvstore::bench

int main(int argc, char** argv) {
  std::signal(SIGPIPE, SIG_IGN);  // OpenSSL does not use MSG_NOSIGNAL
  try {
    return kvstore::bench::run({argv + 1, argv + argc});
  } catch (const std::exception& error) {
    std::cerr << "grpc-load: " << error.what() << '\n';
    return 2;
  }
}
