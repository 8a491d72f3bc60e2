// Goal: report the throughput and the latency of a transport.
// Method: messages of 100 bytes between two instances in one process.
#include <algorithm>
#include <chrono>

#include <kvstore/sdk/slice.hpp>

#include "transport/cases.hpp"
#include "transport/node.hpp"

namespace kvstore::check::transport {
namespace {

double seconds_since(std::chrono::steady_clock::time_point begin) {
  return std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
}

void throughput(Context& c) {
  const std::string text(100, 'm');
  const kvs_slice part = sdk::slice(text);
  const std::vector<kvs_tx_message> messages(200'000 / kRoundsDivisor,
                                             {&part, 1, 0, nullptr, [](void*) noexcept {}});
  Pair pair(c);
  pair.b.keep_messages = false;
  const auto begin = std::chrono::steady_clock::now();
  pair.a.send_all(2, KVS_LANE_LOG, messages);
  pair.b.await_messages(1, KVS_LANE_LOG, messages.size());
  figure("messages", static_cast<double>(messages.size()) / seconds_since(begin), "per second");
}

void round_trip(Context& c) {
  Pair pair(c);
  const std::string text(100, 'm');
  std::vector<double> micros;
  const auto first = std::chrono::steady_clock::now();
  while (micros.size() < 1000 && seconds_since(first) < 1) {
    const auto begin = std::chrono::steady_clock::now();
    pair.a.deliver(pair.b, KVS_LANE_CONTROL, text);
    pair.b.deliver(pair.a, KVS_LANE_CONTROL, text);
    micros.push_back(seconds_since(begin) * 1e6);
  }
  std::sort(micros.begin(), micros.end());
  figure("median", micros[micros.size() / 2], "us");
  figure("99th percentile", micros[micros.size() * 99 / 100], "us");
}

}  // namespace

void add_speed_cases(Suite& suite) {
  suite.add({
      {"message-throughput", "Measures messages of 100 bytes on one lane, sent in arrays of 100.",
       kPerf, kTransport, throughput},
      {"message-round-trip", "Measures the time for a message of 100 bytes and its response.",
       kPerf, kTransport, round_trip},
  });
}

}  // namespace kvstore::check::transport
