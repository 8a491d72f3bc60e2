// Goal: a program written against 13035e6c compiles without warnings and works.  Never adapt it.
// Method: calls the server at the URL in argv[1], using the names that this release introduced.
#include <kvstore/client/async.hpp>
#include <kvstore/client/client.hpp>

#include "expect.hpp"

namespace {

namespace kv = kvstore::client;
using namespace std::chrono_literals;

void use_keys(kv::Client& client) {
  const kv::RequestId request("put-2", client.status()->revision);
  expect(client.put("new/a", "1", {}, {}, request).ok());
  const kv::ResponseInfo again = client.put("new/a", "1", {}, {}, request)->info;
  expect(again.replayed && again.cluster == client.status()->cluster_id);

  const kv::Error error = client.get("new/none").error();
  expect(error.kind == kv::ErrorKind::kNotFound && error.request.id.empty());
  for (const auto other : {kv::ErrorKind::kMalformedResponse, kv::ErrorKind::kUnauthenticated,
                           kv::ErrorKind::kPermissionDenied}) {
    expect(error.kind != other);
  }
  expect(!client.txn({{}, {kv::Operation::get("new/a")}, {}})->results.at(0).omitted);
}

void use_watch(kv::Client& client) {
  const kv::WatchOptions options{.key = {},
                                 .prefix = "new/",
                                 .from_revision = 1,
                                 .with_origin = true,
                                 .reconnect_timeout = 30s,
                                 .idle_timeout = 40s,
                                 .on_progress = {}};
  kv::Change first;
  expect(client.watch(options, [&](const kv::Change& change) {
    first = change;
    return false;
  }));
  expect(first.item.key == "new/a" && first.user.empty() && first.user_id == 0 && !first.expired);
}

void use_delete_range(kv::Client& client) {
  const kv::DeleteRangeOptions options{.on_progress = {}, .request = "delete-2"};
  expect(client.delete_range(kv::KeyRange::of_prefix("new/"), options)->deleted == 1);
  expect(client.put("new/later", "2"));
  expect(client.delete_range(kv::KeyRange::of_prefix("new/"), options)->info.replayed);
  expect(client.get("new/later"));
}

void use_cluster(kv::Client& client) {
  const auto status = client.status();
  expect(status->problem.empty() && status->members.at(0).problem.empty());
  const auto promoted = client.promote_member(status->node_id);
  expect(promoted->state == "voter" && promoted->reason.empty() && !promoted->blocked);
  expect(client.token()->text.empty());
  expect(client.auth_json("GET", "/users") && client.namespaces_json("GET", ""));
}

}  // namespace

int main(int argc, char** argv) {
  expect(argc == 2);
  const kv::ClientOptions options{.servers = {argv[1]},
                                  .timeout = 1min,
                                  .cluster = "",
                                  .tls = kv::TlsOptions{.ca_file = ""},
                                  .token = "",
                                  .user = "",
                                  .password = ""};
  auto client = kv::Client::create(options);
  expect(client.ok());
  use_keys(*client);
  use_watch(*client);
  use_delete_range(*client);
  use_cluster(*client);
  expect(kv::AsyncClient::create({.client = options})->get("new/later").get()->item.value == "2");
}
