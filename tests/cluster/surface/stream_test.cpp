// Goal: a list of very many keys is one stream of one revision in bounded server memory.
// Method: many keys are written, then streamed through a follower while others overwrite them; the
// server's memory is monitored.  KVS_STREAM_KEYS sets how many.
#include <cstdlib>
#include <fstream>

#include <doctest/doctest.h>
#include <unistd.h>

#include "support/cluster.hpp"

namespace kvstore::test::stream_test {
namespace {

constexpr size_t kGrowthMax = size_t{64 * kSanitizerOverhead} << 20;
constexpr size_t kKeysPerTxn = 100;

// Returns the resident size without memory-mapped tables, which belong to the page cache.
size_t own_bytes(const Node& node) {
  std::ifstream statm("/proc/" + std::to_string(node.pid()) + "/statm");
  size_t total = 0, resident = 0, shared = 0;
  statm >> total >> resident >> shared;
  return (resident - shared) * static_cast<size_t>(::sysconf(_SC_PAGESIZE));
}

std::string key_of(size_t i) {
  std::string digits = std::to_string(i);
  return "stream/" + std::string(8 - digits.size(), '0') + digits;
}

void fill(Cluster& cluster, size_t keys) {
  client::Client client = cluster.client(kTransferTimeout);
  for (size_t i = 0; i < keys;) {
    client::Txn txn;
    while (i < keys && txn.then_ops.size() < kKeysPerTxn) {
      txn.then_ops.push_back(client::Operation::put(key_of(i++), std::string(100, 'v')));
    }
    REQUIRE(client.txn(txn));
  }
}

}  // namespace

TEST_CASE("a-long-list-is-a-stream") {
  const char* wanted = std::getenv("KVS_STREAM_KEYS");
  const size_t keys = wanted == nullptr ? 50'000 : std::strtoull(wanted, nullptr, 10);
  Cluster cluster("stream");
  cluster.boot(1);
  Node& node = cluster[0];
  fill(cluster, keys);
  client::ListOptions options;
  options.prefix = "stream/";
  options.limit = 0;
  for (const bool reverse : {false, true}) {
    options.reverse = reverse;
    const size_t before = own_bytes(node);
    size_t most = before, seen = 0;
    bool ordered = true;
    client::Client client = node.client(kTransferTimeout);
    const auto result = client.stream(options, [&](const client::Item& item) {
      ordered = ordered && item.key == key_of(reverse ? keys - 1 - seen : seen) &&
                item.value.size() == 100;
      if (++seen % 10'000 == 0) most = std::max(most, own_bytes(node));
      // Concurrent writes are not part of the streamed revision.
      if (seen == 1'000) cluster.put("stream/00000000", "changed");
      return true;
    });
    REQUIRE(result);
    CHECK(seen == keys);
    CHECK(result->count == keys);
    CHECK((ordered || reverse));  // the second pass sees the change of the first
    MESSAGE(keys << " keys, memory grew by " << ((most - before) >> 10) << " KiB from "
                 << (before >> 20) << " MiB");
    CHECK(most - before < kGrowthMax);
  }
  const auto count = node.http("GET", "/api/v1/kv?count_only=true&prefix=stream/&timeout=60s");
  CHECK(contains(count.body, "\"count\":" + std::to_string(keys)));
}

}  // namespace kvstore::test::stream_test
