#include "stats/sampler.hpp"

#include <chrono>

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

}  // namespace

StatsSampler::StatsSampler(sdk::Engine engine, sdk::Host host)
    : engine_(engine), host_(host), history_(scrape(engine), now_ms()), thread_([this] { run(); }) {
  ::pthread_setname_np(thread_.native_handle(), "http-stats");
}

StatsSampler::~StatsSampler() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  stop_requested_.notify_one();
  thread_.join();
}

uint64_t StatsSampler::now_ms() const {
  return host_.now_ns() / kNsPerMs;
}

void StatsSampler::run() {
  std::unique_lock lock(mutex_);
  while (!stop_requested_.wait_for(lock, std::chrono::milliseconds(history_.wait_ms(now_ms())),
                                   [this] { return stopping_; })) {
    try {
      history_.add(scrape(engine_), now_ms());
    } catch (const std::exception&) {
      // The host is out of memory. This step has no sample.
    }
  }
}

std::string StatsSampler::document(uint64_t since_ms) const {
  std::lock_guard lock(mutex_);
  const auto wall = std::chrono::duration_cast<std::chrono::milliseconds>(
      std::chrono::system_clock::now().time_since_epoch());
  return history_.document(now_ms(), static_cast<uint64_t>(wall.count()), since_ms);
}

}  // namespace kvstore::http
