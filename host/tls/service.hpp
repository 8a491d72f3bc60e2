// TLS as a service of the host: the extension kvstore.host.tls/1.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <kvstore/abi/host.h>
#include <kvstore/abi/tls.h>

#include "base/status.hpp"
#include "host/tls_config.hpp"

namespace kvstore::host::tls {

// A certificate that a connected peer has presented.  A peer appears once for each direction in
// which it is connected, and more often while it uses both an old and a new certificate.
struct PeerCertificate {
  std::string principal;
  bool dialled = false;  // this node opened the connection
  std::string problem;   // empty if the new files accept the certificate
};

// Decides if new files may replace the ones in use.  An error keeps the old ones.
using ReloadCheck = std::function<Status(const std::vector<PeerCertificate>& peers)>;

struct Expiry {
  std::string path;       // the file that contains the certificate
  int64_t not_after = 0;  // seconds since the Unix epoch
  int64_t lifetime = 0;   // in seconds
};

// Owns the certificates and replaces them when their files change.
//
// Lifecycle: call load() before plugins are opened, then refresh() every refresh_interval().
// Outlives every session.  If TLS is off, all functions do nothing. Concurrency: [main], unless
// stated otherwise.
class Service {
 public:
  // `metrics` may be null.
  Service(const TlsConfig& config, const std::string& cluster_name, const std::string& node_name,
          const kvs_metrics* metrics);
  Service(const Service&) = delete;
  ~Service();

  // Reads and checks the files.
  Status load();
  // After load(): fails if peers with these settings would refuse this node when they dial `host`.
  Status check_own_host(const std::string& host) const;
  // Returns the extension, or null if TLS is off.  The table is [any-thread].
  const kvs_tls* table() const;

  // refresh() calls `check` for files that have passed all other checks.
  void set_reload_check(ReloadCheck check);
  // Refuses clients with the certificate of such a node.  Call it before the first session.
  void set_former_members(std::function<bool(const std::string& node)> is_former_member);

  // Reloads the files if they have changed, ends connections whose certificate is no longer valid,
  // and warns of expiry once a day.  A failed reload is logged once, or again if `requested`.
  // `now` is in seconds since the Unix epoch.
  void refresh(int64_t now, bool requested);
  std::chrono::milliseconds refresh_interval() const { return refresh_interval_; }

  // Returns the earliest expiry in this node's chain, including its CA.  [any-thread]
  std::optional<Expiry> expiry() const;
  // Describes a certificate or CA with less than a day and less than a tenth of its lifetime left
  // at `now`, or returns "".  [any-thread]
  std::string expiry_problem(int64_t now) const;

 private:
  struct Impl;
  const std::chrono::milliseconds refresh_interval_;
  std::unique_ptr<Impl> impl_;  // null if TLS is off
};

}  // namespace kvstore::host::tls
