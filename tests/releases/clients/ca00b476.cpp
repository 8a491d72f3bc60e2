// Goal: a program written against ca00b476 compiles without warnings and works.  Never adapt it.
// Method: calls the server at the URL in argv[1], using the names that this release introduced.
#include <kvstore/client/client.hpp>

#include "expect.hpp"

namespace {

namespace kv = kvstore::client;
using namespace std::chrono_literals;

void use_keys(kv::Client& client) {
  const kv::UpdateFunction append = [](const std::optional<kv::Item>& current) {
    return (current ? current->value : "") + "x";
  };
  expect(client.update("new/a", append) && client.update("new/a", append));
  const kv::KeyRange range = kv::KeyRange::of_prefix("new/");
  const kv::ListPage page = *client.list_page(range);
  expect(page.items.at(0).value == "xx" && page.cursor.empty() && client.count(range)->count == 1);

  const kv::HistoryOptions options{.limit = 1,
                                   .revision = 0,
                                   .from_revision = 0,
                                   .with_prev = true,
                                   .keys_only = false,
                                   .consistency = kv::Consistency::kLinearizable};
  const kv::HistoryResult history = *client.history(
      range, options, [](const kv::Change& change) { return change.item.value == "xx"; });
  expect(history.count == 1 && history.more);
  const kv::WatchOptions watch{
      .key = {}, .prefix = "new/", .from_revision = 1, .on_progress = {}, .reconnects = false};
  expect(client.watch(watch, [](const kv::Change&) { return false; }));
  expect(client.bump_revision(1000) && client.put("new/b", "1")->info.revision == 1001);
}

void use_lock(kv::Client& client) {
  const uint64_t lease = client.grant_lease(1h)->id;
  const kv::LockContender held = *client.lock("lock", lease, "me");
  const kv::LockState state = *client.lock_holder("lock");
  expect(state.holder == held && held.value == "me" && held.fencing_token > 0);
  expect(client.revoke_lease(lease) && !client.lock_holder("lock")->holder);
}

void use_keyspaces(kv::Client& client, kv::ClientOptions options) {
  const kv::NewKeyspace wanted{
      .name = "jobs", .settings = {.replicas = 1, .keys_max = 10}, .nodes = {}, .restore_on = {}};
  expect(client.create_keyspace(wanted)->name == "jobs");
  expect(client.update_keyspace("jobs", {.history_keep_time = 1h})->moves.empty());
  const kv::Keyspace found = *client.get_keyspace("jobs");
  expect(found.settings.keys_max == 10U && found.replicas.at(0).state == "voter");
  options.keyspace = "jobs";
  expect(kv::Client::create(options)->put("job", "1") && !client.get("job"));

  const kv::KeyspaceList list = *client.list_keyspaces();
  expect(list.keyspaces.size() == 2 && list.drained.empty() && client.rebalance()->moves.empty());
  expect(client.delete_keyspace("jobs"));
}

}  // namespace

int main(int argc, char** argv) {
  expect(argc == 2);
  const kv::ClientOptions options{.servers = {argv[1]},
                                  .timeout = 1min,
                                  .keyspace = "",
                                  .read_from = kv::ReadFrom::kNearest,
                                  .zone = "east",
                                  .wait_for_server = true};
  auto client = kv::Client::create(options);
  expect(client.ok());
  use_keys(*client);
  use_lock(*client);
  use_keyspaces(*client, options);
  expect(client->status()->members.at(0).zone.empty());
  expect(client->mirror_json("") && client->raise_feature_level());
}
