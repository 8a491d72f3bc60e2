#include "cluster_pin.hpp"

#include <algorithm>

#include <kvstore/sdk/text/ascii.hpp>

namespace kvstore::client {

Site::Site(std::string_view cluster_id, std::string_view site_field) : cluster(cluster_id) {
  const auto take_word = [&site_field] {
    const std::string_view word = site_field.substr(0, site_field.find(' '));
    site_field.remove_prefix(std::min(site_field.size(), word.size() + 1));
    return word;
  };
  const std::string_view first = take_word();
  const auto number = sdk::parse_number<uint64_t>(take_word());
  if (!number) return;
  role = first;
  epoch = *number;
  while (!site_field.empty()) ids.push_back(take_word());
}

std::string_view Site::primary(uint64_t age) const {
  if (age == 0) return role == "primary" || ids.empty() ? cluster : ids.front();
  return age <= ids.size() ? ids[age - 1] : "";
}

bool ClusterPin::accepts(const Site& site, int status) {
  const std::lock_guard lock(mutex_);
  if (id_.empty() && status < 500) id_ = site.cluster;
  const bool is_own = id_ == site.cluster;
  if (id_.empty() || !follows_) return id_.empty() || is_own;
  // A node that does not host the keyspace knows no role.
  if (origin_.empty() && is_own && (!site.role.empty() || (status != 421 && status < 500))) {
    origin_ = site.primary();
    origin_epoch_ = site.epoch;
  }
  if (origin_.empty() || site.epoch < newest_epoch_) return is_own;
  const uint64_t age = site.epoch - origin_epoch_;
  if (site.role == "primary" && (is_own ? age > 0 : site.primary(age) == origin_)) {
    id_ = origin_ = site.cluster;
    origin_epoch_ = site.epoch;
    set_next_search({});
    ++moves_;
  } else if (!is_own) {
    return false;
  }
  newest_epoch_ = site.epoch;
  return true;
}

}  // namespace kvstore::client
