#include "runtime/load/load_monitor.hpp"

#include <algorithm>
#include <cmath>
#include <initializer_list>

#include <nlohmann/json.hpp>

#include "base/log.hpp"
#include "base/log_scope.hpp"
#include "kv/range.hpp"
#include "node/json_bytes.hpp"
#include "runtime/clock.hpp"

namespace kvstore::node::runtime {
namespace {

using nlohmann::ordered_json;

constexpr uint64_t kMillisecondNs = 1'000'000;
constexpr size_t kShownKeyBytesMax = 256;
constexpr double kHeavyBytesPerSecond = 32e6;

// Returns the first `depth` folders of the key.  A leading slash does not count as one.
Bytes folders_of(Bytes key, uint64_t depth) {
  size_t end = 0;
  for (; depth > 0; --depth) {
    const size_t slash = key.find('/', std::max<size_t>(end, 1));
    if (slash >= kShownKeyBytesMax) break;
    end = slash + 1;
  }
  return key.substr(0, end);
}

void describe_range(const kv::Range& range, ordered_json* out) {
  const kv::KeyInterval keys(range);
  const bool is_long = std::max(range.key.size(), range.end.size()) > kShownKeyBytesMax;
  if (is_long || keys.upper == sdk::end_of_prefix(keys.lower)) {
    set_bytes("prefix", keys.lower.substr(0, kShownKeyBytesMax), out);
  } else if (range.kind == kv::Range::Kind::kKey) {
    set_bytes("key", range.key, out);
  } else {
    set_bytes("start", keys.lower, out);
    if (!keys.upper.empty()) set_bytes("end", keys.upper, out);
  }
}

ordered_json describe_source(const LoadSource& source) {
  ordered_json out{{"user", source.client.user},
                   {"address", source.client.address},
                   {"operation", source.operation}};
  if (source.range) describe_range(*source.range, &out);
  return out;
}

ordered_json describe_request(const LoadSource& source, const RequestCost& cost) {
  ordered_json out = describe_source(source);
  out["keys"] = cost.keys;
  out["bytes"] = cost.bytes;
  out["total_ms"] = cost.total_ns() / kMillisecondNs;
  out["queue_ms"] = cost.queue_ns / kMillisecondNs;
  out["consensus_ms"] = cost.consensus_ns / kMillisecondNs;
  out["storage_ms"] = cost.storage_ns / kMillisecondNs;
  out["sending_ms"] = cost.sending_ns / kMillisecondNs;
  return out;
}

// Keeps the quotes of a text only if it could be mistaken for several fields.
std::string log_value(const ordered_json& value) {
  const std::string text = text_of(value);
  const bool is_plain = value.is_string() && text.find_first_of(" \\=") == std::string::npos;
  return is_plain ? text.substr(1, text.size() - 2) : text;
}

std::string log_fields(const ordered_json& object) {
  std::string fields;
  for (const auto& [name, value] : object.items()) fields += ' ' + name + '=' + log_value(value);
  return fields;
}

// `names` are those of the label's parts.  Whatever follows them is a prefix.
ordered_json describe_usage(Bytes label, std::initializer_list<const char*> names,
                            const Usage& usage, double seconds) {
  ordered_json out;
  size_t end = 0;
  for (const char* name : names) {
    end = label.find('\0');
    out[name] = label.substr(0, end);
    label.remove_prefix(end == Bytes::npos ? label.size() : end + 1);
  }
  if (end != Bytes::npos) set_bytes("prefix", label, &out);
  out["calls_per_s"] = static_cast<double>(usage.calls) / seconds;
  out["bytes_per_s"] = static_cast<double>(usage.bytes) / seconds;
  out["time_ms_per_s"] = static_cast<double>(usage.time_ns) / kMillisecondNs / seconds;
  out["refused_per_s"] = static_cast<double>(usage.refused) / seconds;
  return out;
}

// The requests of a flood can each be fast, because they wait in the buffers of their connections.
void log_if_heavy(const char* what, const UsageTable& table,
                  std::initializer_list<const char*> names) {
  constexpr double kSeconds = LoadMonitor::kPeriodNs / 1e9;
  for (const auto& [label, usage] : table.largest(&Usage::bytes, 1)) {
    if (static_cast<double>(usage.bytes) < kHeavyBytesPerSecond * kSeconds) continue;
    ordered_json row = describe_usage(label, names, usage, kSeconds);
    for (ordered_json& value : row) {
      if (value.is_number()) value = std::llround(value.get<double>());
    }
    KVS_LOG(kWarn, "load", "heavy {}{}", what, log_fields(row));
  }
}

}  // namespace

void LoadMonitor::collect(Shard* shard) {
  std::unique_lock lock(shard->mutex);
  const UsageTable sources = std::exchange(shard->sources, {});
  lock.unlock();
  for (const auto& [text, usage] : sources.rows()) {
    const Bytes label = text;
    const size_t user = label.find('\0') + 1, user_end = label.find('\0', user);
    current_.users.add(label.substr(user, user_end - user), usage);
    current_.addresses.add(label.substr(0, user_end), usage);
    current_.prefixes.add(label.substr(user), usage);
  }
}

void LoadMonitor::advance(uint64_t now_ns) {
  for (Shard& shard : shards_) collect(&shard);
  const uint64_t period = now_ns / kPeriodNs;
  if (period <= period_) return;
  previous_ = std::exchange(current_, {});
  if (period != period_ + 1) previous_ = {};
  period_ = period;
  if (!options_->logs_slow) return;
  const LogScope scope(&keyspace_);
  log_if_heavy("load", previous_.prefixes, {"user", "operation"});
  log_if_heavy("client", previous_.addresses, {"address", "user"});
}

void LoadMonitor::add(const LoadSource& source, const Usage& usage, uint64_t now_ns) {
  if (now_ns / kPeriodNs > period_) {
    const std::lock_guard lock(mutex_);
    advance(now_ns);
  }
  static std::atomic<size_t> threads{0};
  thread_local const size_t thread = threads++;
  Shard& shard = shards_[thread % kShards];
  std::unique_lock lock(shard.mutex);
  std::string& label = shard.label.assign(source.client.address).append(1, '\0');
  label.append(source.client.user).append(1, '\0').append(source.operation);
  if (source.range)
    label.append(1, '\0').append(folders_of(source.range->key, options_->prefix_depth));
  shard.sources.add(label, usage);
  if (shard.sources.rows().size() < kShardRows) return;
  lock.unlock();
  const std::lock_guard all(mutex_);
  collect(&shard);
}

void LoadMonitor::record_if_slow(const LoadSource& source, const RequestCost& cost,
                                 uint64_t now_ns) {
  if (cost.total_ns() < options_->slow_ms * kMillisecondNs) return;
  std::unique_lock lock(mutex_);
  for (size_t i = 0; i < slow_.size() && slow_[i].at_ns + 1'000 * kMillisecondNs > now_ns; ++i) {
    if (slow_[i].source.client == source.client || i + 1 == kSlowPerSecondMax) {
      ++skipped_slow_;
      return;
    }
  }
  if (slow_.size() == kReportRows) slow_.pop_back();
  slow_.push_front({source, cost, now_ns, SystemClock().wall_ms()});
  const uint64_t skipped = std::exchange(skipped_slow_, 0);
  lock.unlock();

  if (!options_->logs_slow) return;
  const std::string fields = log_fields(describe_request(source, cost));
  const LogScope scope(&keyspace_);
  KVS_LOG(kWarn, "load", "slow request{} skipped={}", fields, skipped);
}

void LoadMonitor::set_lagging(std::vector<LaggingWatch> watches) {
  const std::lock_guard lock(mutex_);
  lagging_.swap(watches);
}

std::string LoadMonitor::report(Bytes sort, uint64_t now_ns) {
  std::unique_lock lock(mutex_);
  advance(now_ns);
  Period sum = previous_;
  const Period current = current_;
  const std::deque<SlowRequest> slow = slow_;
  const std::vector<LaggingWatch> lagging = lagging_;
  lock.unlock();

  const Usage::Measure by = sort == "calls"   ? &Usage::calls
                            : sort == "bytes" ? &Usage::bytes
                                              : &Usage::time_ns;
  const double seconds = static_cast<double>(kPeriodNs + now_ns % kPeriodNs) / 1e9;
  ordered_json out = ordered_json::object();
  const auto add_list = [&](const char* list, UsageTable Period::*table,
                            std::initializer_list<const char*> names) {
    (sum.*table).add(current.*table);
    for (const auto& [label, usage] : (sum.*table).largest(by, kReportRows))
      out[list].push_back(describe_usage(label, names, usage, seconds));
  };
  add_list("users", &Period::users, {"user"});
  add_list("addresses", &Period::addresses, {"address", "user"});
  add_list("prefixes", &Period::prefixes, {"user", "operation"});
  for (const SlowRequest& request : slow)
    out["slow"].emplace_back(describe_request(request.source, request.cost))["time_ms"] =
        request.unix_ms;
  for (const LaggingWatch& watch : lagging)
    out["watches"].emplace_back(describe_source(watch.source))["lag_revisions"] = watch.revisions;
  return text_of(out);
}

}  // namespace kvstore::node::runtime
