#include <poll.h>
#include <unistd.h>

#include "commands.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"

namespace kvstore::cli {
namespace {

client::ClientOptions client_options(const Options& options) {
  client::ClientOptions out;
  out.servers = options.servers;
  out.cluster = options.cluster;
  out.timeout = options.timeout;
  out.request_ids = options.request_ids;
  return out;
}

int dispatch(const Options& options, client::Client& client, Io& io) {
  switch (options.command) {
    case Command::kPut:
      return run_put(options, client, io);
    case Command::kGet:
      return run_get(options, client, io);
    case Command::kList:
      return run_list(options, client, io);
    case Command::kDelete:
      return run_delete(options, client, io);
    case Command::kWatch:
      return run_watch(options, client, io);
    case Command::kTxn:
      return run_txn(options, client, io);
    case Command::kImport:
      return run_import(options, client, io);
    case Command::kClusterStatus:
      return run_cluster_status(options, client, io);
    case Command::kHealth:
      return run_health(options, client, io);
    case Command::kMemberAdd:
      return run_member_add(options, client, io);
    case Command::kMemberRemove:
      return run_member_remove(options, client, io);
    case Command::kMemberList:
      return run_member_list(options, client, io);
    case Command::kMemberPromote:
      return run_member_promote(options, client, io);
    case Command::kLeaseGrant:
      return run_lease_grant(options, client, io);
    case Command::kLeaseKeepAlive:
      return run_lease_keepalive(options, client, io);
    case Command::kLeaseGet:
      return run_lease_get(options, client, io);
    case Command::kLeaseList:
      return run_lease_list(options, client, io);
    case Command::kLeaseRevoke:
      return run_lease_revoke(options, client, io);
    case Command::kLock:
      return run_lock(options, client_options(options), io);
    case Command::kTransferLeader:
      return run_transfer_leader(options, client, io);
    case Command::kCompact:
      return run_compact(options, client, io);
    case Command::kSnapshotSave:
      return run_snapshot_save(options, client, io);
    case Command::kSnapshotStatus:
      return run_snapshot_status(options, io);
    case Command::kSnapshotRestore:
      return run_snapshot_restore(options, io);
    case Command::kMetrics:
      return run_metrics(options, client, io);
    case Command::kBench:
      return run_bench(options, client, io);
    case Command::kCompletion:
      break;  // handled by parse_options()
  }
  return kExitUsage;
}

// Returns true if the program reading standard output, such as `head`, has exited.
bool reader_has_ended(const Io& io) {
  if (io.out) return false;
  pollfd out{STDOUT_FILENO, POLLOUT, 0};
  return ::poll(&out, 1, 0) == 1 && (out.revents & POLLERR) != 0;
}

}  // namespace

int fail(const Options& options, Io& io, const client::Error& error) {
  if (reader_has_ended(io)) return kExitDone;
  const client::RequestId& request = error.request;
  if (options.format == Format::kJson) {
    Json document = {{"code", error.code}, {"message", error.message}};
    if (error.http_status != 0) document["http_status"] = error.http_status;
    if (error.current_revision != 0) document["current_revision"] = error.current_revision;
    if (!request.id.empty()) {
      document["request_id"] = request.id;
      document["request_revision"] = request.revision;
    }
    print_json({{"error", std::move(document)}}, io.out);
  }
  io.err << "kvstore-client: " << escape(options.title()) << ": " << escape(error.message) << '\n';
  if (!request.id.empty()) {
    io.err << "To retry safely, run it again with --request-id " << escape(request.id)
           << " --request-revision " << request.revision << '\n';
  }
  return exit_code(error.kind);
}

int fail_locally(const Options& options, Io& io, const std::string& message) {
  return fail(options, io, {client::ErrorKind::kCancelled, "local_failure", message});
}

int print_json_text(const Options& options, Io& io, const std::string& text) {
  const Json document = Json::parse(text, nullptr, false);
  if (document.is_discarded()) {
    return fail(options, io,
                {client::ErrorKind::kMalformedAnswer, "malformed_answer",
                 "the response is not valid JSON"});
  }
  print_json(document, io.out);
  return kExitDone;
}

int run(int argc, const char* const* argv, Io& io) {
  auto parsed = parse_options(argc, argv, io.out, io.err);
  if (const int* code = std::get_if<int>(&parsed)) return *code;
  const Options& options = std::get<Options>(parsed);
  auto client = client::Client::create(client_options(options));
  if (!client) return fail(options, io, client.error());
  const int code = dispatch(options, *client, io);
  io.out.flush();
  // A failed write to standard output, such as on a full disk, must not look like success.
  if (!io.out && !reader_has_ended(io)) {
    io.err << "kvstore-client: cannot write to standard output\n";
    return kExitRefused;
  }
  return code;
}

}  // namespace kvstore::cli
