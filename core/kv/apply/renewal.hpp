// Turns a state into that of a new cluster, as a restore does, but without copying it.
#pragma once

#include <string>

#include "kv/records/catalog_record.hpp"
#include "kv/store.hpp"

namespace kvstore::kv {

struct Renewal {
  std::string old_cluster_id;
  CatalogRecord catalog;
  uint64_t wall_ms = 0;
};

// One atomic write leaves a gap in the revisions, makes the store a primary with a new timeline,
// and replaces the catalog.  Reload the state machine afterwards.
Status renew_state(Store* store, const Renewal& renewal, const AppliedMark& mark);

}  // namespace kvstore::kv
