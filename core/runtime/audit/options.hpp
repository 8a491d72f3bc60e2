// The settings of the audit log.  docs/reference/settings.md describes them as audit.*.
#pragma once

#include <cstdint>
#include <string>

namespace kvstore::node::runtime {

// Bits of AuditOptions::events.
inline constexpr uint8_t kAuditAuth = 1, kAuditAdmin = 2, kAuditDenied = 4, kAuditWrite = 8,
                         kAuditRead = 16;

struct AuditOptions {
  std::string file;
  std::string node;  // the name of this node
  uint8_t events = kAuditAuth | kAuditAdmin | kAuditDenied;
  bool hash_keys = false;
  bool refuse_when_full = false;
  uint64_t file_bytes_max = 100 << 20;
  uint64_t files_max = 10;  // including the current file; at least 2

  // Only tests change the following.
  uint64_t buffer_bytes = 8 << 20;
  // The rate limit for the lines of refused requests.  Anonymous callers and known users each have
  // their own.  At this rate, the default files hold more than a day of both.
  uint64_t refusal_burst_bytes = 512 << 10;
  uint64_t refusal_bytes_per_second = 4 << 10;
};

}  // namespace kvstore::node::runtime
