// Refuses new TLS files that would cut this node off from its cluster. The same wrong file on all
// nodes would otherwise stop the whole cluster at once.
#pragma once

#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "base/status.hpp"
#include "host/tls/service.hpp"

namespace kvstore::host::tls {

// Concurrency: [any-thread].
class QuorumGuard {
 public:
  explicit QuorumGuard(std::string self) : self_(std::move(self)) {}

  void set_voters(const std::vector<std::string>& names);

  // A ReloadCheck. Fails only if this node has TLS connections to a quorum of the voters now, and
  // would not have them with the new files. A node without a quorum accepts all files, because they
  // may be the repair.
  Status check(const std::vector<PeerCertificate>& peers) const;

 private:
  const std::string self_;
  mutable std::mutex mutex_;
  std::vector<std::string> voters_;
};

}  // namespace kvstore::host::tls
