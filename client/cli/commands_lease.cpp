// lease grant, keepalive, get, list, revoke.
#include <algorithm>
#include <chrono>
#include <thread>

#include <fmt/format.h>

#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"

namespace kvstore::cli {
namespace {

constexpr std::chrono::milliseconds kRenewPause{500};

// Scripts parse the milliseconds.
std::string lease_time(std::chrono::milliseconds time, const Io& io) {
  if (io.out_is_terminal && time >= 1s && (time >= 10s || time % 1s == 0s))
    return seconds_text(static_cast<uint64_t>(time.count()));
  return std::to_string(time.count()) + "ms";
}

Json to_document(const client::Lease& lease) {
  return {
      {"id", lease.id}, {"ttl_ms", lease.ttl.count()}, {"remaining_ms", lease.remaining.count()}};
}

// Prints the result of a grant or keep-alive.
int print_lease(const Options& options, const client::Result<client::Lease>& lease, Io& io) {
  if (!lease) return fail(options, io, lease.error());
  return print_result(options, io, {{"id", lease->id}, {"ttl_ms", lease->ttl.count()}},
                      fmt::format("OK lease {} ttl {}\n", lease->id, lease_time(lease->ttl, io)));
}

int run_lease_grant(const Options& options, client::Client& client, Io& io) {
  return print_lease(options, client.grant_lease(options.lifetime.ttl, options.lease_id), io);
}

// Tries all servers before the lease can expire.  A new leader may still have it afterwards.
client::Result<client::Lease> renew_in_time(client::Client& client, uint64_t id,
                                            std::chrono::steady_clock::time_point valid_until) {
  client::CallLimits limits;
  limits.deadline = valid_until;
  client.limit_calls(limits);
  auto lease = client.keep_alive(id);
  client.limit_calls({});
  if (lease || exit_code(lease.error().kind) != kExitUnreachable) return lease;
  return client.keep_alive(id);
}

int run_lease_keepalive(const Options& options, client::Client& client, Io& io) {
  using Clock = std::chrono::steady_clock;
  auto sent = Clock::now();
  auto lease = client.keep_alive(options.lease_id);
  const int code = print_lease(options, lease, io);
  if (!lease || options.once) return code;
  io.out.flush();
  const std::chrono::milliseconds ttl = lease->ttl;
  auto valid_until = sent + ttl;
  while (true) {
    // After a failure, keep retrying for as long as the lease may still be valid.
    std::this_thread::sleep_for(lease ? ttl / 3 : std::min(ttl / 3, kRenewPause));
    sent = Clock::now();
    lease = renew_in_time(client, options.lease_id, valid_until);
    if (lease) {
      valid_until = sent + ttl;
    } else if (exit_code(lease.error().kind) != kExitUnreachable || Clock::now() > valid_until) {
      return fail(options, io, lease.error());
    }
  }
}

client::Result<client::Lease> get_whole_lease(client::Client& client, uint64_t id) {
  auto lease = client.get_lease(id);
  while (lease && lease->more_keys && !lease->keys.empty()) {
    auto next = client.get_lease(id, lease->keys.back());
    if (!next) return next;
    if (!next->keys.empty() && next->keys.back() <= lease->keys.back()) {
      return client::Error{client::ErrorKind::kMalformedResponse, "malformed_response",
                           "the list of the lease's keys does not advance"};
    }
    lease->keys.insert(lease->keys.end(), next->keys.begin(), next->keys.end());
    lease->more_keys = next->more_keys;
  }
  return lease;
}

int run_lease_get(const Options& options, client::Client& client, Io& io) {
  const auto lease = get_whole_lease(client, options.lease_id);
  if (!lease) return fail(options, io, lease.error());
  if (options.format == Format::kJson) {
    Json document = to_document(*lease);
    document["keys"] = Json::array();
    for (const std::string& key : lease->keys) {
      Json entry = Json::object();
      add_key(entry, key);
      document["keys"].push_back(std::move(entry));
    }
    document["more_keys"] = lease->more_keys;
    print_json(document, io.out);
    return kExitDone;
  }
  io.out << "lease " << lease->id << " ttl " << lease_time(lease->ttl, io) << " remaining "
         << lease_time(lease->remaining, io) << '\n';
  for (const std::string& key : lease->keys)
    io.out << "  " << escape(key, io.out_is_terminal) << '\n';
  return kExitDone;
}

int run_lease_list(const Options& options, client::Client& client, Io& io) {
  const auto list = client.list_leases();
  if (!list) return fail(options, io, list.error());
  if (options.format == Format::kJson) {
    Json leases = Json::array();
    for (const client::Lease& lease : list->leases) leases.push_back(to_document(lease));
    print_json({{"leases", std::move(leases)}}, io.out);
    return kExitDone;
  }
  Table table({"LEASE", "TTL", "REMAINING"});
  for (const client::Lease& lease : list->leases) {
    table.add({{std::to_string(lease.id), Colour::kStrong},
               {lease_time(lease.ttl, io)},
               {lease_time(lease.remaining, io)}});
  }
  if (list->leases.empty())
    io.err << "no leases\n";
  else
    table.print(io.out, io.colours);
  return kExitDone;
}

int run_lease_revoke(const Options& options, client::Client& client, Io& io) {
  const auto revoked = client.revoke_lease(options.lease_id);
  if (!revoked) return fail(options, io, revoked.error());
  return print_result(
      options, io, {{"id", options.lease_id}, {"revoked", true}, {"deleted", revoked->deleted}},
      fmt::format("OK lease {} revoked, keys deleted: {}\n", options.lease_id, revoked->deleted));
}

}  // namespace

void add_lease_commands(CLI::App& app, Options& options) {
  CLI::App& lease = add_group(app, "lease", "Grant, keep alive, show or revoke leases");
  const auto add_id = [&](CLI::App& command) {
    add_argument(command, "ID", options.lease_id, "The lease id")
        ->transform(without_leading_zeros)
        ->check(check_lease_id);
  };
  CLI::App& grant = add_command(lease, options, "grant", run_lease_grant, "Create a lease");
  add_duration(grant, "TTL", options.lifetime.ttl, kTtlMin, kTtlMax,
               "Lifetime without a keepalive, 100ms to 365d")
      ->required()
      ->type_name("");
  grant.add_option("--id", options.lease_id, "Lease id; 0: chosen by the server (default)")
      ->transform(without_leading_zeros)
      ->check(check_lease_id_or_zero)
      ->type_name("ID");
  CLI::App& keepalive = add_command(lease, options, "keepalive", run_lease_keepalive,
                                    "Renew a lease periodically until interrupted");
  add_id(keepalive);
  keepalive.add_flag("--once", options.once, "Renew once, then exit");
  add_id(add_command(lease, options, "get", run_lease_get, "Show a lease and its keys"));
  add_command(lease, options, "list", run_lease_list, "List all leases");
  add_id(add_command(lease, options, "revoke", run_lease_revoke,
                     "Revoke a lease and delete its keys"));
}

}  // namespace kvstore::cli
