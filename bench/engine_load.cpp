// The API plugin of bench/engine.  It serves no clients, but calls the engine itself.
//
// The run begins when the file `start_file` appears, and its result goes to stdout.  Each caller
// has one put in progress.  One thread submits the puts of all callers, as an event loop would.
#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <mutex>
#include <numeric>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/host.hpp>
#include <kvstore/sdk/options.hpp>
#include <kvstore/sdk/plugin.hpp>

#include <unistd.h>

namespace kvstore::bench {
namespace {

// Values start at one of this many offsets in a random string, so that blocks do not compress.
constexpr size_t kValueOffsets = 4 << 20;

class EngineLoad {
 public:
  EngineLoad(const kvs_host* host, const kvs_api_options& api)
      : host_(host), engine_(api.engine), address_(sdk::view(api.listen_address)) {
    sdk::Options options(api.config_json);
    start_file_ = options.string("start_file", "");
    seconds_ = options.unsigned_integer("seconds", 60, 1, 3600);
    keys_ = options.unsigned_integer("keys", 10'000, 1, 100'000'000);
    value_bytes_ = options.unsigned_integer("value_bytes", 256, 1, 1'000'000);
    callers_.resize(options.unsigned_integer("callers", 64, 1, 8192), Caller{this});
    options.reject_unknown();
    values_.resize(kValueOffsets + value_bytes_);
    for (char& byte : values_) byte = static_cast<char>(random_());
  }

  void start() {
    thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
  }
  void stop() { thread_ = {}; }
  const std::string& address() const { return address_; }

 private:
  struct Caller {
    EngineLoad* load;
    uint64_t started_ns = 0;
  };

  void run(const std::stop_token& stop) {
    while (::access(start_file_.c_str(), F_OK) != 0) {
      if (stop.stop_requested()) return;
      std::this_thread::sleep_for(std::chrono::milliseconds(100));
    }
    const uint64_t started_ns = host_.now_ns();
    const auto elapsed = [&] { return static_cast<double>(host_.now_ns() - started_ns) / 1e9; };
    for (Caller& caller : callers_) idle_.push_back(&caller);
    std::vector<Caller*> ready;
    while (!stop.stop_requested() && elapsed() < static_cast<double>(seconds_)) {
      {
        std::unique_lock lock(mutex_);
        completed_.wait(lock, [&] { return !idle_.empty(); });
        ready.swap(idle_);
      }
      for (Caller* caller : ready) put(caller);
      engine_->calls_end(engine_->ctx);
      ready.clear();
    }
    std::unique_lock lock(mutex_);
    completed_.wait(lock, [&] { return idle_.size() == callers_.size(); });
    print_result(elapsed());
  }

  void put(Caller* caller) {
    char key[32];
    std::snprintf(key, sizeof key, "bench/%08u", static_cast<unsigned>(random_() % keys_));
    kvs_op op{};
    op.kind = KVS_OP_PUT;
    op.range.key = sdk::slice(key);
    op.value = sdk::slice({values_.data() + random_() % kValueOffsets, value_bytes_});
    kvs_txn txn{};
    txn.struct_size = sizeof txn;
    txn.then_ops = &op;
    txn.then_count = 1;
    kvs_call call{};
    call.struct_size = sizeof call;
    call.flags = KVS_CALL_NO_FORWARD | KVS_CALL_MORE;
    caller->started_ns = host_.now_ns();
    const kvs_status status = engine_->txn(engine_->ctx, &call, &txn, on_done, caller, nullptr);
    if (status != KVS_OK) complete(caller, status);
  }

  static void on_done(void* user, const kvs_result* result) noexcept {
    auto* caller = static_cast<Caller*>(user);
    caller->load->complete(caller, result->status);
  }

  void complete(Caller* caller, kvs_status status) {
    const float latency_ms = static_cast<float>(host_.now_ns() - caller->started_ns) / 1e6f;
    {
      const std::lock_guard lock(mutex_);
      if (status == KVS_OK) {
        latencies_ms_.push_back(latency_ms);
      } else {
        ++errors_;
      }
      idle_.push_back(caller);
    }
    completed_.notify_one();
  }

  float percentile(size_t percent) {
    const size_t rank = (latencies_ms_.size() - 1) * percent / 100;
    std::ranges::nth_element(latencies_ms_, latencies_ms_.begin() + static_cast<ptrdiff_t>(rank));
    return latencies_ms_[rank];
  }

  void print_result(double seconds) {
    const size_t count = latencies_ms_.size();
    nlohmann::json result = {{"requests", count}, {"errors", errors_}, {"seconds", seconds}};
    if (count > 0) {
      const double sum = std::accumulate(latencies_ms_.begin(), latencies_ms_.end(), 0.0);
      result["mean"] = sum / static_cast<double>(count);
      result["p50"] = percentile(50);
      result["p99"] = percentile(99);
      result["max"] = percentile(100);
    }
    std::printf("RESULT %s\n", result.dump().c_str());
    std::fflush(stdout);
  }

  const sdk::Host host_;
  const kvs_engine* const engine_;
  const std::string address_;
  std::string start_file_, values_;
  uint64_t seconds_, keys_, value_bytes_;
  std::mt19937 random_;
  std::vector<Caller> callers_;

  std::mutex mutex_;  // guards the next three members
  std::vector<Caller*> idle_;
  std::vector<float> latencies_ms_;
  uint64_t errors_ = 0;
  std::condition_variable completed_;
  std::jthread thread_;
};

EngineLoad* load_of(kvs_api* api) {
  return reinterpret_cast<EngineLoad*>(api);
}

kvs_status api_open(const kvs_host* host, const kvs_api_options* options, kvs_api** out,
                    kvs_error* err) noexcept {
  return sdk::guard(err, [&] {
    *out = reinterpret_cast<kvs_api*>(new EngineLoad(host, sdk::copy_options(options)));
  });
}

kvs_status api_start(kvs_api* api, kvs_error* err) noexcept {
  return sdk::guard(err, [&] { load_of(api)->start(); });
}

void api_stop(kvs_api* api) noexcept {
  load_of(api)->stop();
}

void api_close(kvs_api* api) noexcept {
  delete load_of(api);
}

kvs_status api_bound_address(kvs_api* api, kvs_slice_sink sink, void* ctx) noexcept {
  const kvs_slice address = sdk::slice(load_of(api)->address());
  return sink(ctx, &address);
}

constexpr kvs_api_api kTable = {sizeof(kvs_api_api), 0, api_open, api_start, api_stop, api_close,
                                api_bound_address};

constexpr kvs_plugin_manifest kManifest =
    sdk::manifest<kTable>({.id = "kvstore.engine-load",
                           .version = "0.1.0",
                           .summary = "Load generator for the engine",
                           .config_schema = R"({"type": "object"})"});

}  // namespace
}  // namespace kvstore::bench

KVS_PLUGIN_ENTRY(kvstore::bench::kManifest)
