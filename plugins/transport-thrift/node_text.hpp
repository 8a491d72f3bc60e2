// Formats a node id in the same way as the host.
#pragma once

#include <cinttypes>
#include <cstdio>
#include <string>

#include <kvstore/abi/transport.h>

namespace kvstore::transport_thrift {

inline std::string node_text(kvs_node_id id) {
  char text[17];
  std::snprintf(text, sizeof text, "%016" PRIx64, id);
  return text;
}

}  // namespace kvstore::transport_thrift
