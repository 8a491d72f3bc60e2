// The counts and warnings of an export to etcd.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace kvstore::etcd {

struct ExportReport {
  uint64_t revision = 0;
  uint64_t compacted_revision = 0;
  uint64_t keys = 0;
  uint64_t leases = 0;
  uint64_t users = 0;
  uint64_t roles = 0;
  uint64_t bytes = 0;
  bool is_auth_on = false;
  // Auth is on, and root has a password or service keys, but none that etcd accepts.
  bool locks_root_out = false;
  // They name users and roles, but no keys, so they can be logged.
  std::vector<std::string> warnings;
  // A warning about something that the file lacks, unlike a snapshot of kvstore.  Empty if all
  // warnings concern only its use in etcd.
  std::string loss;

  void add_loss(std::string warning) { loss = warnings.emplace_back(std::move(warning)); }
};

}  // namespace kvstore::etcd
