// Repeats kvstore's metrics under the names that etcd's alert rules and dashboard use.
#pragma once

#include <vector>

namespace prometheus {
struct MetricFamily;
}  // namespace prometheus

namespace kvstore::host {

// Appends them to a scrape of the keyspace `default`.
void add_etcd_metrics(std::vector<prometheus::MetricFamily>* scrape);

}  // namespace kvstore::host
