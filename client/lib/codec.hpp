// Converts between the HTTP API's JSON documents and the library's types.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include <kvstore/client/types.hpp>
#include <kvstore/client/watch.hpp>

#include "json.hpp"

namespace kvstore::client {

// Returns nullopt if `object` is not a valid item.
std::optional<Item> item_of(const Json& object);

// The parse functions return nullopt if `text` is not the expected document.
std::optional<Item> parse_item(const std::string& text);
std::optional<ListPage> parse_page(const std::string& text);
std::optional<ClusterStatus> parse_status(const std::string& text);
// A lease, and a page of leases.
std::optional<Lease> parse_lease(const std::string& text);
struct LeasePage {
  std::vector<Lease> leases;
  bool more = false;
};
std::optional<LeasePage> parse_leases(const std::string& text);
struct HistoryPage {
  std::vector<Change> changes;
  std::string cursor;  // empty: this is the last page
  uint64_t oldest_revision = 0;
};
std::optional<HistoryPage> parse_history(const std::string& text);
std::optional<AddResult> parse_add(const std::string& text);
std::optional<Health> parse_health(const std::string& text);

// Converts a watch line of type "put" or "delete".
std::optional<Change> read_change(const Json& line);

// Returns nullopt unless `text` is a JSON object.
std::optional<Json> parse_object(const std::string& text);

}  // namespace kvstore::client
