// The plugin's options.  The schema in options.cpp has their defaults, ranges and meanings.
#pragma once

#include <cstdint>
#include <string>

#include <kvstore/abi/api.h>
#include <kvstore/abi/limits.h>

#include "net/server_options.hpp"

namespace kvstore::grpc {

struct Options : net::ServerOptions {
  std::string emulated_version;
  std::string etcd_snapshot;  // the download that etcd's Snapshot delivers, see blob_open
  uint64_t progress_notify_ms = 0;
  kvs_read_options default_read{};

  uint64_t max_request_bytes = 0;
  uint64_t max_txn_operations = 0;
  uint64_t max_streams_per_connection = 0;

  bool monitoring_only = false;
  bool etcd_rules = false;
  bool etcd_metrics = false;
  bool etcd_refusals = false;
  bool strict_reconfig_check = false;
  bool open_member_list = false;
  bool lease_refusals_in_body = false;

  std::string storage_version() const {
    return emulated_version.substr(0, emulated_version.rfind('.')) + ".0";
  }
  // As in etcd, a request slightly over the limit still reaches its handler, which rejects it.
  uint64_t message_bytes_max() const { return max_request_bytes + (512 << 10); }
};

// Throws sdk::Error(KVS_E_INVALID) naming the option.
Options parse_options(const kvs_slice& config_json, const kvs_limits& limits);

// JSON Schema of the options object.
extern const char kOptionsSchema[];

}  // namespace kvstore::grpc
