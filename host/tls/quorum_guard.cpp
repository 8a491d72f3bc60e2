#include "host/tls/quorum_guard.hpp"

#include <optional>

#include <fmt/core.h>

namespace kvstore::host::tls {
namespace {

// Returns why the new files would disconnect a peer, "" if they would not, or nothing if it is not
// connected. It stays connected if one certificate of each direction is accepted. A stolen or an
// outdated certificate with the same name therefore cannot block a reload.
std::optional<std::string> loss_of(const std::string& principal,
                                   const std::vector<PeerCertificate>& peers) {
  std::optional<std::string> directions[2];
  for (const PeerCertificate& peer : peers) {
    if (peer.principal != principal) continue;
    std::optional<std::string>& loss = directions[peer.dialled];
    if (!loss || peer.problem.empty()) loss = peer.problem;
  }
  if (!directions[0] || !directions[1]) return std::nullopt;
  return directions[0]->empty() ? directions[1] : directions[0];
}

}  // namespace

void QuorumGuard::set_voters(const std::vector<std::string>& names) {
  const std::lock_guard lock(mutex_);
  voters_ = names;
}

Status QuorumGuard::check(const std::vector<PeerCertificate>& peers) const {
  const std::lock_guard lock(mutex_);
  // A certificate without a node name may belong to any voter.
  const std::optional<std::string> unnamed = loss_of("node:*", peers);
  size_t connected = 0, kept = 0;
  std::string example;
  for (const std::string& voter : voters_) {
    std::optional<std::string> loss = voter == self_ ? "" : loss_of("node:" + voter, peers);
    if (!loss) loss = unnamed;
    if (!loss) continue;
    ++connected;
    if (loss->empty()) {
      ++kept;
    } else {
      example = fmt::format("{}: {}", voter, *loss);
    }
  }
  const size_t quorum = voters_.size() / 2 + 1;
  if (connected < quorum || kept >= quorum) return Status();
  return {Code::kConflict,
          fmt::format("the new files would leave {} of {} voters, which is not a quorum ({}); "
                      "renew the other nodes' certificates first, or restart this node to use the "
                      "files regardless",
                      kept, voters_.size(), example)};
}

}  // namespace kvstore::host::tls
