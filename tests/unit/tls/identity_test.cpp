// Goal: a certificate gives exactly the identity that host/tls/README.md lists.
// Method: passes certificates to identify() in both roles.
#include "fixture.hpp"

namespace kvstore::tls_test {
namespace {

// Returns "as a client, as a peer".
std::string identities(const Node& node, const Certificate& certificate) {
  const kvs_tls* table = node.service.table();
  const std::string der = host::tls::to_der(certificate.x509.get());
  const kvs_slice slice = sdk::slice(der);
  std::string out;
  for (const uint32_t role : {KVS_TLS_CLIENTS, KVS_TLS_PEERS}) {
    if (role == KVS_TLS_PEERS) out += ", ";
    const kvs_status status =
        table->identify(table->ctx, role, &slice, sdk::append_to_string, &out, nullptr);
    if (status != KVS_OK) out += status == KVS_E_UNAUTHENTICATED ? "refused" : "invalid";
  }
  return out;
}

std::string identities(const Node& node, const std::vector<std::string>& common_names,
                       const std::string& names = "") {
  return identities(node, Certificate(common_names, &ca(), names));
}

}  // namespace

TEST_CASE("a URI identifies a user or a node, and the CN is then ignored") {
  const Node node("n1");
  CHECK(identities(node, {"root"}, uri("user/app")) == "user:app, refused");
  CHECK(identities(node, {"root"}, uri("node/n2")) == ", node:n2");
  CHECK(identities(node, {"root"}, "URI:spiffe://DEMO/kvstore/user/app") == "user:app, refused");
  CHECK(identities(node, {"root"}, "URI:https://a/b," + uri("user/app")) == "user:app, refused");
  CHECK(identities(node, {"root"}, uri("user/" + std::string(128, 'u'))).starts_with("user:uu"));
  for (const std::string& names :
       {uri("user/a") + ',' + uri("node/n2"), uri("user/"), uri("admin/a"), uri("node/*"),
        uri("user/" + std::string(129, 'u')), std::string("URI:spiffe://other/kvstore/user/a"),
        std::string("URI:spiffe://other/kvstore/node/n2")}) {
    CAPTURE(names);
    CHECK(identities(node, {"root"}, names) == "refused, refused");
  }
}

TEST_CASE("without a URI, a single CN identifies a user") {
  const Node node("n1");
  CHECK(identities(node, {"app"}) == "user:app, refused");
  CHECK(identities(node, {"app"}, "URI:spiffe://demo/ns/x") == "user:app, refused");
  CHECK(identities(node, {"app", "root"}) == ", refused");
  CHECK(identities(node, {}, "DNS:a.example") == ", refused");
  CHECK(identities(node, {std::string(129, 'u')}) == ", refused");
  CHECK(identities(node, {std::string("root\0.evil", 10)}) == "refused, refused");
}

TEST_CASE("patterns restrict both roles, and mark certificates without a URI as nodes") {
  TlsConfig config;
  config.peer_names = {"*.kv.example", "spiffe://demo/kvstore/node/n?"};
  config.client_names = {"app-*", "*.example"};
  const Node node("n1", config);
  CHECK(identities(node, {"root"}, "DNS:a.kv.example") == ", node:*");
  CHECK(identities(node, {"a.kv.example"}) == ", node:*");
  CHECK(identities(node, {"x"}, uri("node/n2")) == "refused, node:n2");
  CHECK(identities(node, {"x"}, uri("node/other")) == "refused, refused");
  CHECK(identities(node, {"a.kv.example"}, uri("user/app")) == "user:app, refused");
  CHECK(identities(node, {"app-1"}) == "user:app-1, refused");
  CHECK(identities(node, {"root"}) == "refused, refused");
}

TEST_CASE("a node's own certificate is not a user, even without a URI") {
  TlsConfig config;
  config.peers = "off";
  Node node("n1", config);
  const Certificate server({"root"}, &ca());
  CHECK(identities(node, server) == "user:root, invalid");
  server.write(node.dir.path() + "/node");
  node.service.refresh(std::time(nullptr), false);
  CHECK(identities(node, server) == ", invalid");
}

}  // namespace kvstore::tls_test
