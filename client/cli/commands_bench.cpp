// The bench command.
#include <algorithm>
#include <csignal>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/size.hpp>

#include <fmt/format.h>

#include "bench/runner.hpp"
#include "bench_report.hpp"
#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "progress.hpp"

namespace kvstore::cli {
namespace {

using bench::Config;
using bench::Results;

volatile std::sig_atomic_t signalled = 0;

// The first Ctrl-C stops the test and reports the results so far.  The second exits the program.
class InterruptGuard {
 public:
  InterruptGuard() {
    signalled = 0;
    struct sigaction action {};
    action.sa_handler = [](int) { signalled = 1; };
    action.sa_flags = static_cast<int>(SA_RESETHAND);
    ::sigaction(SIGINT, &action, &before_);
  }
  ~InterruptGuard() { ::sigaction(SIGINT, &before_, nullptr); }
  InterruptGuard(const InterruptGuard&) = delete;
  InterruptGuard& operator=(const InterruptGuard&) = delete;

 private:
  struct sigaction before_ {};
};

// Writes every key once.
Config preload_of(const Config& config) {
  Config out = config;
  out.rate = 0;
  out.warmup = {};
  out.count = (config.keys + config.batch - 1) / config.batch;
  out.distribution = bench::Distribution::kSequential;
  out.percent = {100, 0, 0, 0};
  return out;
}

// The load generator only counts errors.  If TLS or a credential may be their cause, one request
// through the library provides the reason.
std::optional<client::Error> diagnose(const Config& config, const Results& results,
                                      client::Client& client) {
  const bool has_tls = std::ranges::any_of(config.servers, &client::Endpoint::tls);
  const bool was_refused =
      results.errors.contains("http_400") || results.errors.contains("http_401");
  if (results.succeeded() != 0 || (!has_tls && !was_refused)) return std::nullopt;
  const auto status = client.status();
  return status ? std::nullopt : std::optional(status.error());
}

client::Result<Results> run_phase(const Config& config, const char* title, client::Client& client,
                                  Io& io) {
  Results results;
  Progress progress(io, title, 1000, "");
  const auto on_tick = [&](double share, uint64_t succeeded) {
    progress.update(static_cast<uint64_t>(share * 1000), std::to_string(succeeded) + " responses");
    return signalled == 0;
  };
  const auto error = bench::Runner(config, on_tick).run(&results);
  progress.finish();
  if (const auto reason = diagnose(config, results, client)) return *reason;
  if (error) return client::Error{client::ErrorKind::kUnreachable, "unreachable", *error};
  return results;
}

client::Result<Config> bench_config(const Options& options, client::Client& client) {
  Config config = options.bench;
  config.consistency = options.read.consistency;
  config.timeout = options.timeout;
  config.grpc = options.protocol == Protocol::kGrpc;
  for (const std::string& server : options.servers) {
    auto endpoint = client::parse_endpoint(server, !options.security.tls.empty());
    if (!endpoint) return endpoint.error();
    config.servers.push_back(std::move(*endpoint));
  }
  config.keyspace = options.keyspace;
  // The 404 of a missing keyspace would count as a get of a missing key.
  if (!config.keyspace.empty()) {
    const auto found = client.get(config.prefix + '0');
    if (!found && found.error().code == "keyspace_not_found") return found.error();
  }
  // The servers might belong to different clusters, so pin one.
  config.cluster = options.cluster;
  if (config.cluster.empty() && config.servers.size() > 1) {
    if (const auto health = client.health()) config.cluster = health->info.cluster;
  }
  const auto tls = client::TlsContext::create(options.security.tls);
  if (!tls) return tls.error();
  config.tls = *tls;
  const auto token = client.token();
  if (!token) return token.error();
  if (token->text.empty()) return config;
  // The client renews the session.
  config.token = [&client] {
    const auto current = client.token();
    return current ? current->text : std::string();
  };
  return config;
}

int run_bench(const Options& options, client::Client& client, Io& io) {
  const auto prepared = bench_config(options, client);
  if (!prepared) return fail(options, io, prepared.error());
  const Config& config = *prepared;
  const InterruptGuard guard;
  if (options.preload) {
    const auto loaded = run_phase(preload_of(config), "loading", client, io);
    if (!loaded) return fail(options, io, loaded.error());
    if (loaded->error_count() != 0) {
      const auto& [kind, count] = *loaded->errors.begin();
      return fail(options, io,
                  {client::ErrorKind::kRefused, "preload_failed",
                   fmt::format("{} of {} keys could not be written ({}: {})", loaded->error_count(),
                               config.keys, kind, count)});
    }
  }
  const auto measured = run_phase(config, "measuring", client, io);
  if (!measured) return fail(options, io, measured.error());
  const Results& results = *measured;
  if (options.format == Format::kJson) {
    print_json(bench_document(config, results), io.out);
  } else {
    print_bench_table(config, results, io.out, io.colours);
  }
  if (results.succeeded() != 0 && results.error_share() * 100 <= options.max_error_percent) {
    return kExitDone;
  }
  io.err << "kvstore-client: bench: "
         << (results.succeeded() == 0 ? "no request succeeded"
                                      : "more errors than --max-errors allows")
         << '\n';
  return kExitNotFound;
}

// Adds a numeric option in min..max.  The current value of `target` is the default.
template <typename Number>
CLI::Option* add_bounded(CLI::App& app, const std::string& name, Number& target,
                         std::type_identity_t<Number> min, std::type_identity_t<Number> max,
                         const std::string& help) {
  const auto parse = [=, &target](const std::string& text) {
    const auto number = sdk::parse_number<Number>(text);
    if (!(number >= min && number <= max)) {  // also rejects NaN
      reject(name, text,
             fmt::format("is not a {} from {} to {}",
                         std::is_integral_v<Number> ? "whole number" : "number", min, max));
    }
    target = *number;
  };
  return app.add_option_function<std::string>(name, parse, help)
      ->type_name("N")
      ->default_str(fmt::to_string(target));
}

// "256" or "256..4KiB".
void parse_value_bytes(const std::string& text, Config* config) {
  constexpr uint64_t kMax = uint64_t{64} << 20;
  const size_t dots = text.find("..");
  const auto min = sdk::parse_size_bytes(text.substr(0, dots));
  const auto max = dots == std::string::npos ? min : sdk::parse_size_bytes(text.substr(dots + 2));
  if (!min || !max || *min > *max || *max > kMax) {
    reject("--value-bytes", text,
           "is not a size N or range MIN..MAX of sizes from 0 to " + std::to_string(kMax));
  }
  config->value_bytes_min = *min;
  config->value_bytes_max = *max;
}

// "put=10,get=90".
void parse_mix(const std::string& text, Config* config) {
  config->percent = {};
  uint32_t sum = 0;
  std::set<std::string_view> named;
  bool good = true;
  for (size_t begin = 0; begin <= text.size() && good;) {
    const size_t comma = std::min(text.find(',', begin), text.size());
    const std::string part = text.substr(begin, comma - begin);
    const size_t equal = std::min(part.find('='), part.size());
    const auto name = std::find(bench::kOperationNames.begin(), bench::kOperationNames.end(),
                                sdk::trim(part.substr(0, equal)));
    const auto percent =
        sdk::parse_number<uint32_t>(sdk::trim(part.substr(std::min(equal + 1, part.size()))));
    good = name != bench::kOperationNames.end() && percent && *percent <= 100;
    if (good) {
      auto& slot = config->percent[static_cast<size_t>(name - bench::kOperationNames.begin())];
      good = named.insert(*name).second;
      slot = *percent;
      sum += *percent;
    }
    begin = comma + 1;
  }
  if (good && sum == 100) return;
  reject("--mix", text,
         "is not a valid mix: give put, get, delete and list at most once each, with "
         "percentages that add up to 100, such as put=10,get=90");
}

void add_load_options(CLI::App& app, Options& options) {
  Config& config = options.bench;
  add_bounded(
      app, "--connections", config.connections, 1, 10'000,
      "Keep-alive connections, 1 to 10000, assigned to the servers round-robin; each has one "
      "request in flight");
  add_bounded(
      app, "--rate", config.rate, 0, 10'000'000,
      "Total requests per second, up to 10000000, evenly spaced (open loop); latency is measured "
      "from the scheduled start. 0: every connection sends as fast as it can (closed loop)");
  config.duration = 10s;
  config.warmup = 1s;
  CLI::Option* duration =
      add_duration(app, "--duration", config.duration, 1ms, 1h, "How long to measure, 1ms to 1h")
          ->default_str("10s");
  add_bounded(app, "--count", config.count, 0, 1'000'000'000,
              "Measure this many requests instead, up to 1000000000; 0: measure for --duration")
      ->excludes(duration);
  add_duration(app, "--warmup", config.warmup, 0ms, 1h, "Warm-up time before measuring, 0 to 1h")
      ->default_str("1s");
  add_bounded(app, "--max-errors", options.max_error_percent, 0, 100,
              "Exit with code 1 if more than this percentage of requests fail, 0 to 100")
      ->type_name("PERCENT");
}

void add_data_options(CLI::App& app, Options& options) {
  Config& config = options.bench;
  app.add_option_function<std::string>(
         "--mix", [&config](const std::string& text) { parse_mix(text, &config); },
         "Percentage of each operation (put, get, delete, list); must add up to 100")
      ->type_name("OP=N[,OP=N]")
      ->default_str("get=100");
  add_bounded(app, "--keys", config.keys, 1, 1'000'000'000,
              "Number of distinct keys, 1 to 1000000000");
  using enum bench::Distribution;
  add_choice(app, "--distribution", config.distribution,
             {{"sequential", kSequential}, {"uniform", kUniform}, {"zipfian", kZipfian}},
             "Key access distribution");
  add_bounded(app, "--theta", config.theta, 0.01, 10,
              "Zipfian skew, 0.01 to 10; higher is more skewed")
      ->type_name("NUMBER");
  app.add_option_function<std::string>(
         "--value-bytes", [&config](const std::string& text) { parse_value_bytes(text, &config); },
         "Value size in bytes, or a range of uniformly distributed sizes, 0 to 67108864")
      ->type_name("N|MIN..MAX")
      ->default_str("256");
  add_bounded(app, "--batch", config.batch, 1, 1000,
              "Puts per request, 1 to 1000 and at most --keys; above 1 they are sent as one batch");
  add_bounded(app, "--list-limit", config.list_limit, 1, 1000, "Keys per list request, 1 to 1000");
  app.add_option(
         "--prefix", config.prefix,
         "Key prefix, at most 1024 bytes; the test writes and deletes keys with this prefix")
      ->type_name("TEXT")
      ->capture_default_str();
  app.add_flag(
      "--request-ids", config.request_ids,
      "Send a random Idempotency-Key with each put, delete and batch, as the client library does");
  app.add_flag("--preload", options.preload, "Write every key once before the test");
  add_bounded(app, "--seed", config.seed, 0, UINT64_MAX, "Random seed, 0 to 18446744073709551615");
}

}  // namespace

void add_bench_command(CLI::App& app, Options& options) {
  CLI::App& bench = add_command(app, options, "bench", run_bench,
                                "Run a load test and measure latency and throughput");
  add_load_options(bench, options);
  add_data_options(bench, options);
  add_consistency(bench, options);
  bench.footer(
      "--timeout applies to each request and to connecting.  Ctrl-C stops the test and prints the "
      "results.");
  bench.callback([&config = options.bench, &bench] {
    require(bench.count("--theta") == 0 || config.distribution == bench::Distribution::kZipfian,
            "--theta needs --distribution zipfian");
    require(config.batch <= config.keys, "--batch must not exceed --keys");
    require(config.prefix.size() <= 1024, "--prefix is longer than 1024 bytes");
  });
}

}  // namespace kvstore::cli
