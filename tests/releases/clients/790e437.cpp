// Goal: a program written against 790e437 compiles without warnings and works.  Never adapt it.
// Method: calls the server at the URL in argv[1], using every name that has changed since.
#include <kvstore/client/async.hpp>
#include <kvstore/client/client.hpp>

#include "expect.hpp"

namespace {

namespace kv = kvstore::client;
using namespace std::chrono_literals;

void use_keys(kv::Client& client) {
  const std::string_view id = "put-1";
  const auto put = client.put("old/a", "1", {}, {}, id);
  expect(put.is_ok());
  const kv::AnswerInfo again = client.put("old/a", "1", {}, {}, id)->info;
  expect(again.replayed && !put->info.replayed);
  expect(client.get("old/a")->item.mod_revision == put->revision);

  const auto missing = client.get("old/none");
  expect(!missing.is_ok() && missing.error().kind == kv::ErrorKind::kNotFound);
  expect(missing.error().kind != kv::ErrorKind::kMalformedAnswer);

  const kv::Txn txn{.compares = {kv::Compare::value_of("old/a", "1")},
                    .then_ops = {kv::Operation::put("old/b", "2")},
                    .else_ops = {}};
  expect(client.txn(txn, "txn-1")->succeeded);
  expect(client.batch({kv::Operation::get("old/b")})->results.at(0).items.at(0).value == "2");
  expect(client.list({.prefix = "old/", .read = {}}, [](const kv::Item&) { return true; })->count ==
         2);
}

void use_watch(kv::Client& client) {
  kv::WatchOptions options{.key = {},
                           .prefix = "old/",
                           .from_revision = 1,
                           .patience = 30s,
                           .silence = 40s,
                           .on_progress = {}};
  const kv::WatchOptions defaults{.key = "k", .prefix = {}, .on_progress = {}};
  expect(options.patience == 30s && defaults.patience == 60s && defaults.silence == 45s);
  std::string first;
  const auto stop = [&](const kv::Change& change) {
    first = change.item.key;
    return false;
  };
  expect(client.watch(options, stop).is_ok() && first == "old/a");

  // The library sees both values, because it refuses 0.
  options.patience = 0s;
  expect(client.watch(options, stop).error().kind == kv::ErrorKind::kInvalidArgument);
  options.patience = 30s;
  options.silence = 0s;
  expect(client.watch(options, stop).error().kind == kv::ErrorKind::kInvalidArgument);
}

void use_delete_range(kv::Client& client) {
  const kv::DeleteRangeOptions options{.on_progress = {}, .request_id = "delete-1"};
  expect(client.delete_range(kv::KeyRange::of_prefix("old/"), options)->deleted == 2);
  expect(client.put("old/later", "3"));
  expect(client.delete_range(kv::KeyRange::of_prefix("old/"), options)->info.replayed);
  expect(client.get("old/later"));
}

void use_cluster(kv::Client& client) {
  const auto lease = client.grant_lease(1h);
  expect(client.put("old/leased", "4", {}, {.lease = lease->id}));
  expect(client.keep_alive(lease->id) && client.revoke_lease(lease->id)->deleted == 1);
  const kv::Result<kv::AnswerInfo> saved =
      client.save_snapshot({}, [](uint64_t, std::string_view) { return true; });
  expect(saved.is_ok() && client.health()->ok);
  expect(client.status()->members.at(0).is_leader);
}

}  // namespace

int main(int argc, char** argv) {
  expect(argc == 2);
  const kv::ClientOptions options{.servers = {argv[1]}, .timeout = 1min};
  auto client = kv::Client::create(options);
  expect(client.is_ok());
  use_keys(*client);
  use_watch(*client);
  use_delete_range(*client);
  use_cluster(*client);
  expect(kv::AsyncClient::create({.client = options})->get("old/later").get()->item.value == "3");
}
