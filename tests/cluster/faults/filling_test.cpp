// Goal: with the default settings, a cluster refuses puts before any disk is really full, and
// deletes alone make it accept puts again, also after a restart.
// Method: three real nodes on loop disks are filled with large values under scattered keys, which
// makes LevelDB's compactions as large as they get. KVS_DISK_MIB chooses another size of the disks.
#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <functional>
#include <thread>
#include <vector>

#include <doctest/doctest.h>

#include "faults/fault_cluster.hpp"
#include "faults/machine.hpp"
#include "support/sanitizer.hpp"

namespace kvstore::test::filling_test {
namespace {

constexpr uint64_t kMiB = 1 << 20;
constexpr size_t kValueBytes = 500'000;
constexpr uint64_t kDefaultReserveMiB = 256;

struct Setup {
  std::string engine = "default";
  uint64_t disk_mib = 160;
  uint64_t reserve_mib = 32;
  size_t clients = 12;
  uint64_t follower_free_mib = 0;  // if not 0, another file takes the rest of one follower's disk
};

std::string path_of(uint32_t number) {
  return "/api/v1/kv/" + std::to_string(number * 2654435761u);
}

// Records the least free space of any disk, until it is destroyed.
class FreeSpaceWatch {
 public:
  explicit FreeSpaceWatch(FaultCluster& faults)
      : thread_([this, &faults](const std::stop_token& stop) {
          while (!stop.stop_requested()) {
            for (size_t i = 0; i < faults.size(); ++i)
              least_ = std::min(least_.load(), faults.disk(i).free_bytes());
            std::this_thread::sleep_for(std::chrono::milliseconds(10));
          }
        }) {}
  uint64_t least_bytes() const { return least_; }

 private:
  std::atomic<uint64_t> least_{UINT64_MAX};
  std::jthread thread_;
};

// Puts the keys from `*next` on, until every client has been refused for 3 s.
void fill(FaultCluster& faults, size_t client_count, std::atomic<uint32_t>* next,
          const std::function<std::string(uint32_t)>& path_for, size_t value_bytes = kValueBytes) {
  constexpr int kFailuresMax = 30;
  const std::string value = pattern(value_bytes, 1);
  std::vector<std::jthread> clients;
  for (size_t i = 0; i < client_count; ++i) {
    clients.emplace_back([&, node = &faults.node(i % faults.size())] {
      std::string path = path_for((*next)++);
      for (int refusals = 0, others = 0; refusals < kFailuresMax;) {
        const HttpAnswer answer = node->http("PUT", path, value);
        if (answer.status == 200) {
          path = path_for((*next)++);
          refusals = others = 0;
          continue;
        }
        ++(answer.status == 507 ? refusals : others);
        if (others == kFailuresMax) {
          FAIL_CHECK("puts keep failing: ", answer.body);
          return;
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(100));
      }
    });
  }
}

// Deletes every other key, so that no table becomes empty.
void delete_half(FaultCluster& faults, uint32_t count) {
  constexpr uint32_t kKeysPerBatch = 10;
  for (uint32_t first = 0; first < count; first += 2 * kKeysPerBatch) {
    std::string ops;
    for (uint32_t i = 0; i < kKeysPerBatch; ++i) {
      const std::string path = path_of(first + 2 * i);
      ops += (i == 0 ? "" : ",");
      ops += R"({"op":"delete","key":")" + path.substr(path.rfind('/') + 1) + "\"}";
    }
    faults.cluster().wait_until("a delete", [&] {
      return faults.node(0)
                 .http("POST", "/api/v1/txn", R"({"then":[)" + ops + "]}", kJson)
                 .status == 200;
    });
  }
}

void delete_all(FaultCluster& faults, uint64_t keys_per_request,
                const std::string& root = "/api/v1") {
  const std::string path = root + "/kv?all=true&limit=" + std::to_string(keys_per_request);
  for (bool empty = false; !empty;) {
    faults.cluster().wait_until("a delete", [&] {
      const HttpAnswer answer = faults.node(0).http("DELETE", path);
      empty = answer.status == 200 && contains(answer.body, R"("deleted":0)");
      return answer.status == 200;
    });
  }
}

void wait_for_puts(FaultCluster& faults) {
  faults.cluster().wait_until("puts to resume", [&] {
    return faults.node(1 % faults.size()).http("PUT", "/api/v1/kv/after", "value").status == 200;
  });
}

std::string root_of(uint32_t keyspace) {
  return "/api/v1/keyspaces/k" + std::to_string(keyspace);
}

void create_keyspaces(FaultCluster& faults, uint32_t count) {
  for (uint32_t i = 0; i < count; ++i) {
    const std::string body = R"({"name":"k)" + std::to_string(i) + "\"}";
    faults.cluster().wait_until("a keyspace", [&] {
      faults.node(0).http("POST", "/api/v1/keyspaces", body, kJson);
      return faults.node(0).http("PUT", root_of(i) + "/kv/first", "value").status == 200;
    });
  }
}

// A sanitizer gets fewer keyspaces, each with the same share of the disk.
constexpr uint64_t disk_for_keyspaces(uint64_t full_size_mib) {
  return (kDefaultReserveMiB + (full_size_mib - kDefaultReserveMiB) / kSanitizerOverhead) * kMiB;
}

void fill_and_recover(Setup setup) {
  if (const char* chosen = std::getenv("KVS_DISK_MIB")) setup.disk_mib = std::stoull(chosen);
  FaultCluster faults("filling", {.engines = {setup.engine, setup.engine, setup.engine},
                                  .network = false,
                                  .disk_bytes = setup.disk_mib * kMiB,
                                  .disk_reserve_bytes = setup.reserve_mib * kMiB});
  const size_t follower = (faults.index_of(faults.cluster().leader()) + 1) % faults.size();
  if (setup.follower_free_mib != 0) faults.disk(follower).fill(setup.follower_free_mib * kMiB);
  // The reserve does not cover what a member misses, and on a busy machine a follower soon misses
  // more than this small one.  A read waits until it has caught up.
  const auto next_path = [&](uint32_t number) {
    if (setup.follower_free_mib != 0) faults.node(follower).http("GET", "/api/v1/kv/absent");
    return path_of(number);
  };
  const FreeSpaceWatch watch(faults);
  std::atomic<uint32_t> keys{0};
  fill(faults, setup.clients, &keys, next_path);
  const uint64_t stored_mib = (keys - setup.clients) * kValueBytes / kMiB;
  delete_half(faults, keys);
  wait_for_puts(faults);

  fill(faults, setup.clients, &keys, next_path);
  for (size_t i = 0; i < faults.size(); ++i) faults.node(i).kill();
  for (size_t i = 0; i < faults.size(); ++i) faults.node(i).start();
  delete_all(faults, setup.reserve_mib / 4);
  wait_for_puts(faults);
  faults.settle();
  CHECK(faults.cluster().get(faults.node(2), "after") == "value");
  MESSAGE(setup.disk_mib, " MiB took ", stored_mib,
          " MiB of values; least free space: ", watch.least_bytes() / kMiB, " MiB");
  CHECK(watch.least_bytes() >= kMiB);
}

TEST_CASE("filled-disks-recover-by-deletes") {
  KVS_NEEDS(no_loop_disk());
  fill_and_recover({.disk_mib = 512, .reserve_mib = kDefaultReserveMiB});
}
TEST_CASE("filled-disks-with-a-small-reserve-recover-by-deletes") {
  KVS_NEEDS(no_loop_disk());
  fill_and_recover({});
}
TEST_CASE("filled-disks-with-a-small-reserve-recover-by-deletes-leveldb") {
  KVS_NEEDS(no_loop_disk());
  fill_and_recover({.engine = "leveldb"});
}
TEST_CASE("filled-disks-with-a-small-reserve-recover-by-deletes-sqlite") {
  KVS_NEEDS(no_loop_disk());
  fill_and_recover({.engine = "sqlite"});
}
TEST_CASE("filled-disks-recover-after-a-burst") {
  KVS_NEEDS(no_loop_disk());
  fill_and_recover({.clients = 200 / kRoundsDivisor});
}
TEST_CASE("filled-disks-recover-if-only-a-follower-is-full") {
  KVS_NEEDS(no_loop_disk());
  fill_and_recover({.disk_mib = 1000, .follower_free_mib = 130});
}

TEST_CASE("filled-disks-recover-after-a-burst-into-many-keyspaces") {
  KVS_NEEDS(no_loop_disk());
  constexpr uint32_t kKeyspaces = 32 / kSanitizerOverhead;
  FaultCluster faults("filling", {.engines = {"default", "default", "default"},
                                  .network = false,
                                  .disk_bytes = disk_for_keyspaces(2048),
                                  .disk_reserve_bytes = kDefaultReserveMiB * kMiB});
  create_keyspaces(faults, kKeyspaces);
  const FreeSpaceWatch watch(faults);
  std::atomic<uint32_t> keys{0};
  fill(faults, 600 / kRoundsDivisor, &keys, [&](uint32_t number) {
    return root_of(number % kKeyspaces) + "/kv/" + std::to_string(number * 2654435761u);
  });
  {
    std::vector<std::jthread> clients;
    for (uint32_t i = 0; i < kKeyspaces; ++i)
      clients.emplace_back([&, i] { delete_all(faults, 4, root_of(i)); });
  }
  wait_for_puts(faults);
  MESSAGE(keys.load(), " puts; least free space: ", watch.least_bytes() / kMiB, " MiB");
  CHECK(watch.least_bytes() >= 128 * kMiB);  // without a share for each keyspace, about 50 MiB
}

// With encryption, a delete writes its values again, and one batch cannot be split.
TEST_CASE("filled-disks-survive-large-deletes-in-many-encrypted-keyspaces") {
  KVS_NEEDS(no_loop_disk());
  constexpr uint32_t kKeyspaces = 12 / kSanitizerOverhead, kKeysPerBatch = 128;
  const std::string key_source = "command:/bin/echo q7Vd1xYb9sT0mKc3uLw8eRn5aZp2hGf6jXo4iBy+D/E=";
  FaultCluster faults("filling", {.engines = {"default"},
                                  .network = false,
                                  .disk_bytes = disk_for_keyspaces(3584),
                                  .disk_reserve_bytes = kDefaultReserveMiB * kMiB,
                                  .settings = {"encryption.key=" + key_source}});
  create_keyspaces(faults, kKeyspaces);
  std::atomic<uint32_t> keys{0};
  fill(
      faults, kKeyspaces, &keys,
      [](uint32_t number) {
        return root_of(number % kKeyspaces) + "/kv/" + std::to_string(number / kKeyspaces);
      },
      kMiB - 1000);
  std::string operations;
  for (uint32_t i = 0; i < kKeysPerBatch; ++i)
    operations += R"(,{"op":"delete","key":")" + std::to_string(i) + "\"}";
  const std::string batch = R"({"operations":[)" + operations.substr(1) + "]}";
  // Beside other load, 1.5 GiB can take longer than the default of 10 s.
  const std::string path = "/batch?timeout=" + std::to_string(25 * kSanitizerOverhead) + "s";
  const FreeSpaceWatch watch(faults);
  {
    std::vector<std::jthread> clients;
    for (uint32_t i = 0; i < kKeyspaces; ++i) {
      clients.emplace_back([&, i] {
        const HttpAnswer answer = faults.node(0).http("POST", root_of(i) + path, batch, kJson);
        CHECK_MESSAGE(answer.status == 200, answer.body.substr(0, 500));
      });
    }
  }
  wait_for_puts(faults);
  MESSAGE(keys.load(), " puts; least free space: ", watch.least_bytes() / kMiB, " MiB");
  CHECK(watch.least_bytes() >= 64 * kMiB);
}

}  // namespace
}  // namespace kvstore::test::filling_test
