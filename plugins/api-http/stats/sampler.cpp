#include "stats/sampler.hpp"

#include <chrono>
#include <condition_variable>
#include <functional>

#include <kvstore/sdk/keyspaces.hpp>

#include <pthread.h>

#include "options.hpp"

namespace kvstore::http {
namespace {

Scrape scrape(const sdk::Engine& engine) {
  try {
    return Scrape(engine.metrics(nullptr),
                  sdk::Keyspaces(engine.table()).own() == KVS_KEYSPACE_DEFAULT);
  } catch (const sdk::EngineError& error) {
    // The keyspace of this instance may be missing, or on other nodes.
    if (error.status != KVS_E_NOT_FOUND && error.status != KVS_E_UNREACHABLE) throw;
    return Scrape("");
  }
}

uint64_t unix_time_ms() {
  const auto time = std::chrono::system_clock::now().time_since_epoch();
  return static_cast<uint64_t>(time / std::chrono::milliseconds(1));
}

}  // namespace

StatsSampler::StatsSampler(sdk::Engine engine, sdk::Host host)
    : engine_(engine),
      host_(host),
      history_(scrape(engine), now_ms()),
      thread_(std::bind_front(&StatsSampler::run, this)) {
  ::pthread_setname_np(thread_.native_handle(), "http-stats");
}

uint64_t StatsSampler::now_ms() const {
  return host_.now_ns() / kNsPerMs;
}

void StatsSampler::run(const std::stop_token& stop) {
  std::condition_variable_any timer;
  std::unique_lock lock(mutex_);
  do {
    try {
      history_.add(scrape(engine_), now_ms());
      engine_.control(nullptr, "stats.put", history_.document(now_ms(), unix_time_ms(), 0),
                      [](const kvs_result&) {});
    } catch (const std::exception&) {
      // The host is out of memory, busy, or too old for the verb. The next step tries again.
    }
  } while (!timer.wait_for(lock, stop, std::chrono::milliseconds(history_.wait_ms(now_ms())),
                           [&stop] { return stop.stop_requested(); }));
}

std::string StatsSampler::document(uint64_t since_ms) const {
  std::lock_guard lock(mutex_);
  return history_.document(now_ms(), unix_time_ms(), since_ms);
}

}  // namespace kvstore::http
