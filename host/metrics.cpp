#include "host/metrics.hpp"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <exception>
#include <iterator>
#include <map>
#include <mutex>
#include <set>
#include <string_view>
#include <vector>

#include <prometheus/counter.h>
#include <prometheus/gauge.h>
#include <prometheus/histogram.h>
#include <prometheus/registry.h>
#include <prometheus/text_serializer.h>

#include "host/etcd_metrics.hpp"
#include "host/log_output.hpp"
#include "host/process_metrics.hpp"

namespace kvstore::host {
namespace {

using prometheus::Histogram;
using prometheus::Labels;

// One series; a handle is its address.
struct Series {
  prometheus::Counter* counter = nullptr;
  prometheus::Gauge* gauge = nullptr;
  prometheus::Histogram* histogram = nullptr;
  Labels labels;
  std::atomic<bool> hidden{false};  // the last set() was NaN
};

struct Family {
  uint32_t kind = 0;
  prometheus::Family<prometheus::Counter>* counters = nullptr;
  prometheus::Family<prometheus::Gauge>* gauges = nullptr;
  prometheus::Family<prometheus::Histogram>* histograms = nullptr;
  std::map<std::string, std::unique_ptr<Series>> series;  // by labels as given
};

// Each bucket adds a line per series to every scrape.  Queries name the bounds, so none may be
// removed.
Histogram::BucketBoundaries buckets_for(std::string_view name) {
  if (name.ends_with("_seconds")) {
    return {1e-5,   2.5e-5, 5e-5, 1e-4, 2.5e-4, 5e-4, 1e-3, 2.5e-3, 5e-3, 1e-2,
            2.5e-2, 5e-2,   0.1,  0.25, 0.5,    1,    2.5,  5,      10};
  }
  Histogram::BucketBoundaries powers;
  if (name.ends_with("_bytes")) {
    for (double b = 64; b <= 64.0 * 1024 * 1024; b *= 4) powers.push_back(b);
  } else {
    for (double b = 1; b <= 65536; b *= 2) powers.push_back(b);
  }
  return powers;
}

// Parses name="value",other="value" with Prometheus escapes.  Returns false if it is malformed.
bool parse_labels(std::string_view text, Labels* out) {
  size_t i = 0;
  while (i < text.size()) {
    size_t equals = text.find('=', i);
    if (equals == text.npos || equals + 1 >= text.size() || text[equals + 1] != '"') return false;
    std::string name(text.substr(i, equals - i));
    std::string value;
    for (i = equals + 2; i < text.size() && text[i] != '"'; ++i) {
      if (text[i] == '\\') {
        if (++i == text.size()) return false;
        value += text[i] == 'n' ? '\n' : text[i];
      } else {
        value += text[i];
      }
    }
    if (i == text.size() || !out->emplace(std::move(name), std::move(value)).second) return false;
    ++i;
    if (i == text.size()) return true;
    if (text[i++] != ',' || i == text.size()) return false;
  }
  return true;
}

Series& series_of(uint64_t handle) {
  return *reinterpret_cast<Series*>(handle);
}

void add(void*, uint64_t handle, double v) noexcept {
  if (handle == 0) return;
  Series& s = series_of(handle);
  if (s.counter != nullptr && v >= 0) s.counter->Increment(v);
  if (s.gauge != nullptr) s.gauge->Increment(v);
}

void set(void*, uint64_t handle, double v) noexcept {
  if (handle == 0) return;
  Series& s = series_of(handle);
  if (s.gauge != nullptr && !std::isnan(v)) s.gauge->Set(v);
  s.hidden = std::isnan(v);
}

void observe(void*, uint64_t handle, double v) noexcept {
  if (handle != 0 && series_of(handle).histogram != nullptr)
    series_of(handle).histogram->Observe(v);
}

// Reads /proc on every scrape.
void add_process_metrics(std::vector<prometheus::MetricFamily>* all) {
  const ProcessStats f = read_process_stats();
  auto put = [all](const char* name, const char* help, prometheus::MetricType type, double value) {
    prometheus::ClientMetric metric;
    if (type == prometheus::MetricType::Counter) {
      metric.counter.value = value;
    } else {
      metric.gauge.value = value;
    }
    all->push_back({name, help, type, {metric}});
  };
  constexpr auto kGauge = prometheus::MetricType::Gauge;
  put("process_cpu_seconds_total", "User and system CPU time.", prometheus::MetricType::Counter,
      f.cpu_seconds);
  put("process_start_time_seconds", "Process start time since the Unix epoch.", kGauge,
      f.start_time_seconds);
  put("process_resident_memory_bytes", "Resident memory.", kGauge,
      static_cast<double>(f.resident_bytes));
  put("process_virtual_memory_bytes", "Virtual memory.", kGauge,
      static_cast<double>(f.virtual_bytes));
  put("process_threads", "Number of threads.", kGauge, static_cast<double>(f.threads));
  put("kvstore_log_lines_dropped_total", "Log lines that could not be written.",
      prometheus::MetricType::Counter, static_cast<double>(log_lines_dropped()));
  put("process_open_fds", "Open file descriptors.", kGauge, static_cast<double>(f.open_fds));
  put("process_max_fds", "Limit on open file descriptors.", kGauge, static_cast<double>(f.max_fds));
}

}  // namespace

struct Metrics::Impl {
  kvs_metrics table{};
  prometheus::Registry registry;
  bool has_etcd_names = false;
  std::string keyspace;  // empty in the registry of the process
  std::mutex mutex;      // guards the following
  std::map<std::string, Family> families;
  std::map<std::string, std::weak_ptr<const Metrics>> keyspaces;

  Family& family(uint32_t kind, const std::string& name, const std::string& help) {
    Family& f = families[name];
    if (f.kind != 0) return f;
    switch (kind) {
      case KVS_METRIC_COUNTER:
        f.counters = &prometheus::BuildCounter().Name(name).Help(help).Register(registry);
        break;
      case KVS_METRIC_GAUGE:
        f.gauges = &prometheus::BuildGauge().Name(name).Help(help).Register(registry);
        break;
      default:
        f.histograms = &prometheus::BuildHistogram().Name(name).Help(help).Register(registry);
    }
    f.kind = kind;
    return f;
  }

  // Returns nullptr if the name or labels are invalid, or if the name has a different kind.
  Series* series(uint32_t kind, const std::string& name, const std::string& help,
                 const std::string& labels_text) {
    if (kind < KVS_METRIC_COUNTER || kind > KVS_METRIC_HISTOGRAM) return nullptr;
    Labels labels;
    if (!parse_labels(labels_text, &labels)) return nullptr;
    if (labels.contains("keyspace")) return nullptr;
    if (!keyspace.empty()) labels["keyspace"] = keyspace;
    std::lock_guard lock(mutex);
    Family& f = family(kind, name, help);
    if (f.kind != kind) return nullptr;
    std::unique_ptr<Series>& slot = f.series[labels_text];
    if (slot != nullptr) return slot.get();
    auto made = std::make_unique<Series>();
    if (f.counters != nullptr) made->counter = &f.counters->Add(labels);
    if (f.gauges != nullptr) made->gauge = &f.gauges->Add(labels);
    if (f.histograms != nullptr) made->histogram = &f.histograms->Add(labels, buckets_for(name));
    made->labels = std::move(labels);
    slot = std::move(made);
    return slot.get();
  }

  void remove_hidden(prometheus::MetricFamily* collected) {
    std::set<Labels> hidden;
    {
      std::lock_guard lock(mutex);
      for (const auto& [text, one] : families.at(collected->name).series) {
        if (one != nullptr && one->hidden) hidden.insert(one->labels);
      }
    }
    std::erase_if(collected->metric, [&](const prometheus::ClientMetric& metric) {
      Labels labels;
      for (const auto& label : metric.label) labels.emplace(label.name, label.value);
      return hidden.contains(labels);
    });
  }

  // Adds this registry's series to `all`.  The text format allows each family only once.
  void collect(std::vector<prometheus::MetricFamily>* all) {
    for (prometheus::MetricFamily& family : registry.Collect()) {
      remove_hidden(&family);
      const auto known = std::ranges::find(*all, family.name, &prometheus::MetricFamily::name);
      if (known == all->end()) {
        all->push_back(std::move(family));
      } else {
        std::ranges::move(family.metric, std::back_inserter(known->metric));
      }
    }
  }

  std::vector<std::shared_ptr<const Metrics>> live_keyspaces() {
    std::vector<std::shared_ptr<const Metrics>> live;
    std::lock_guard lock(mutex);
    for (const auto& [name, weak] : keyspaces) {
      if (auto one = weak.lock()) live.push_back(std::move(one));
    }
    return live;
  }
};

namespace {

std::string text_of(const char* s) {
  return s == nullptr ? "" : s;
}

}  // namespace

Metrics::Metrics(bool has_etcd_names) : impl_(std::make_unique<Impl>()) {
  impl_->has_etcd_names = has_etcd_names;
  impl_->table.struct_size = sizeof impl_->table;
  impl_->table.ctx = impl_.get();
  impl_->table.series = [](void* ctx, uint32_t kind, const char* name, const char* help,
                           const char* labels, uint64_t* handle) noexcept -> kvs_status {
    *handle = 0;
    try {
      Series* made =
          static_cast<Impl*>(ctx)->series(kind, text_of(name), text_of(help), text_of(labels));
      if (made == nullptr) return KVS_E_INVALID;
      *handle = reinterpret_cast<uint64_t>(made);
      return KVS_OK;
    } catch (const std::bad_alloc&) {
      return KVS_E_NO_MEMORY;
    } catch (const std::exception&) {  // prometheus-cpp throws on invalid names
      return KVS_E_INVALID;
    }
  };
  impl_->table.add = add;
  impl_->table.set = set;
  impl_->table.observe = observe;
}

Metrics::~Metrics() = default;

const kvs_metrics* Metrics::table() const {
  return &impl_->table;
}

std::shared_ptr<const Metrics> Metrics::add_keyspace(const std::string& name) const {
  auto added = std::make_shared<Metrics>();
  added->impl_->keyspace = name;
  std::lock_guard lock(impl_->mutex);
  std::erase_if(impl_->keyspaces, [](const auto& keyspace) { return keyspace.second.expired(); });
  impl_->keyspaces[name] = added;
  return added;
}

std::string Metrics::expose() const {
  std::vector<prometheus::MetricFamily> all;
  impl_->collect(&all);
  if (impl_->has_etcd_names) add_etcd_metrics(&all);
  for (const auto& keyspace : impl_->live_keyspaces()) keyspace->impl_->collect(&all);
  if (impl_->keyspace.empty()) add_process_metrics(&all);
  std::erase_if(all, [](const prometheus::MetricFamily& family) { return family.metric.empty(); });
  return prometheus::TextSerializer().Serialize(all);
}

}  // namespace kvstore::host
