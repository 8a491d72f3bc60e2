// The constraints on a configuration that its schema cannot express.
#pragma once

#include <span>
#include <string>

#include "host/config.hpp"

namespace kvstore::host {

// Returns INVALID with the message "source: what".
inline Status bad(const std::string& source, const std::string& what) {
  return Status(Code::kInvalid, source + ": " + what);
}

// Checks constraints on individual keys.
Status check_each(const Config& c);

// Constraints that involve several keys.  They are checked after all sources are merged.
struct Constraint {
  const char* key;  // an error names the source of this top-level key
  Status (*check)(const Config&);
};
std::span<const Constraint> constraints();

// Returns "storage-leveldb" for "/opt/x/storage-leveldb.so".
std::string base_name(const std::string& plugin);
// Names each API that has no name after its plugin.
void fill_names(Config* c);
// Warns about rate limits that match no client.
void warn_of_unused_limits(Config* c);

// Returns true for the options of an API that serves only probes and metrics.
bool is_monitoring(const std::string& options_json);
// Turns metrics_address into such an API.
void add_metrics_api(Config* config);

}  // namespace kvstore::host
