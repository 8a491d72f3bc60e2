// Compares the handshake of another node with the certificate that it presented.
#pragma once

#include <memory>

#include <kvstore/abi/transport.h>

#include "base/status.hpp"
#include "node/membership.hpp"
#include "plugin/metric.hpp"
#include "wire/handshake.hpp"

namespace kvstore::node::runtime {

// Concurrency: [any-thread].
class PeerAuthenticator {
 public:
  // `required` is true if every peer needs a certificate. `metrics` may be null.
  PeerAuthenticator(bool required, const kvs_metrics* metrics);

  // Decodes the handshake of an incoming or outgoing connection to the node named `self`. Returns
  // UNAUTHENTICATED, and counts it, in these cases:
  // * The peer has no node certificate, and either one is required or it presented another kind.
  // * The name in the handshake differs from the name in the certificate.
  // * The peer has a certificate, and its id belongs to a member with another name.
  // * The certificate is that of a removed member, and the peer claims to have joined again.
  // The operators of both nodes see the message.
  Result<wire::Handshake> authenticate(const kvs_handshake& handshake, const std::string& self,
                                       const Membership& membership) const;

 private:
  class Witnesses;

  const bool required_;
  const plugin::Metric no_certificate_, wrong_name_, wrong_id_;
  const std::shared_ptr<Witnesses> witnesses_;
};

}  // namespace kvstore::node::runtime
