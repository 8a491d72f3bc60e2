// The entry point and commands of kvstore-client.
#pragma once

#include <istream>
#include <ostream>

#include <kvstore/client/client.hpp>

#include "options.hpp"

namespace kvstore::cli {

// The standard streams, which tests can replace.
struct Io {
  std::istream& in;
  std::ostream& out;
  std::ostream& err;
  bool colours = false;   // `out` is a terminal with colours enabled
  bool progress = false;  // `err` is a terminal, so progress may be shown
  bool out_is_terminal = false;
};

// Runs the program and returns its exit code.
int run(int argc, const char* const* argv, Io& io);

// Reports an error on `err`, and also on `out` with --format json.  Returns the exit code.
int fail(const Options& options, Io& io, const client::Error& error);
// Like fail(), for local errors such as an unreadable file.
int fail_locally(const Options& options, Io& io, const std::string& message);
// Prints one JSON document.  Reports invalid JSON as a malformed response.
int print_json_text(const Options& options, Io& io, const std::string& text);

int run_put(const Options& options, client::Client& client, Io& io);
int run_get(const Options& options, client::Client& client, Io& io);
int run_list(const Options& options, client::Client& client, Io& io);
int run_watch(const Options& options, client::Client& client, Io& io);
int run_delete(const Options& options, client::Client& client, Io& io);

int run_txn(const Options& options, client::Client& client, Io& io);
int run_import(const Options& options, client::Client& client, Io& io);

int run_lease_grant(const Options& options, client::Client& client, Io& io);
int run_lease_keepalive(const Options& options, client::Client& client, Io& io);
int run_lease_get(const Options& options, client::Client& client, Io& io);
int run_lease_list(const Options& options, client::Client& client, Io& io);
int run_lease_revoke(const Options& options, client::Client& client, Io& io);
// Must be the last command in the process, because it blocks signals permanently.
int run_lock(const Options& options, const client::ClientOptions& servers, Io& io);

int run_cluster_status(const Options& options, client::Client& client, Io& io);
int run_health(const Options& options, client::Client& client, Io& io);
int run_member_add(const Options& options, client::Client& client, Io& io);
int run_member_remove(const Options& options, client::Client& client, Io& io);
int run_member_list(const Options& options, client::Client& client, Io& io);
int run_member_promote(const Options& options, client::Client& client, Io& io);
int run_transfer_leader(const Options& options, client::Client& client, Io& io);
int run_compact(const Options& options, client::Client& client, Io& io);
int run_metrics(const Options& options, client::Client& client, Io& io);

int run_snapshot_save(const Options& options, client::Client& client, Io& io);
int run_snapshot_status(const Options& options, Io& io);
int run_snapshot_restore(const Options& options, Io& io);

int run_bench(const Options& options, client::Client& client, Io& io);

}  // namespace kvstore::cli
