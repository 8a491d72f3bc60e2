#include "run.hpp"

#include <algorithm>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <poll.h>
#include <unistd.h>

#include "credentials.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"

namespace kvstore::cli {
namespace {

// Returns true if the program reading standard output, such as `head`, has exited.
bool reader_has_ended(const Io& io) {
  if (io.out) return false;
  pollfd out{STDOUT_FILENO, POLLOUT, 0};
  return ::poll(&out, 1, 0) == 1 && (out.revents & POLLERR) != 0;
}

// The server's message cannot name the flags of this program.
const char* advice_for(const Options& options, const client::Error& error) {
  const std::string& code = error.code;
  if (options.command.starts_with("mirror ") &&
      (error.kind == client::ErrorKind::kUnauthenticated || code == "tls_required" ||
       error.message.find("--tls") != std::string::npos))
    return "Each side has its own options for TLS and users, such as --from-user and --to-tls.\n";
  if ((code == "unauthenticated" || code == "invalid_token") &&
      error.message.starts_with("keyspace '")) {
    return "A separate keyspace has only its own users: see 'auth unify', or select one with "
           "--keyspace.\n";
  }
  if (code == "unauthenticated") {
    return "Pass --user, --token-file, or --tls with the certificate of an existing user.\n";
  }
  if (code == "invalid_token")
    return "Run 'auth login' again, or use another key or token.  A local user needs --keyspace.\n";
  if (code == "permission_denied") return "'auth status' shows the current user and its roles.\n";
  if (code == "keyspace_not_found") return "'keyspace list' shows the keyspaces.\n";
  if (code == "hosts_keyspaces")
    return "See 'member drain' and 'member replace', or pass --force.\n";
  if (code == "quorum_loss" && options.command == "member rebuild" && !options.force &&
      options.format == Format::kTable)
    return "See --dry-run and --force.\n";
  if (code == "no_contact" && options.command == "cluster recover")
    return "See --lost and --dry-run.\n";
  if (code == "tls_required") return "Use --server https://HOST:PORT and --tls DIR.\n";
  return "";
}

// The server names the field 'keys_max' where the user typed --keys-max.
std::string with_flags(const Options& options, std::string message) {
  for (const std::string& flag : options.given_flags) {
    std::string field = "'" + flag + "'";
    std::ranges::replace(field, '-', '_');
    for (const std::string& name : {field, field.substr(0, field.size() - 1) + "_ms'"}) {
      if (message.starts_with(name)) message.replace(0, name.size(), "--" + flag);
    }
  }
  return message;
}

// These concern one keyspace, which users may take for the whole cluster.
constexpr std::string_view kCommandsOfOneKeyspace[] = {
    "compact",        "export",    "key list",        "lease list", "mirror status",
    "namespace list", "role list", "transfer-leader", "user list"};

void name_default(const Options& options, client::Client& client, Io& io) {
  if (!options.keyspace.empty() || std::ranges::count(kCommandsOfOneKeyspace, options.command) == 0)
    return;
  const auto status = client.status();
  if (status && sdk::parse_json<Json>(status->json).contains("other_keyspaces"))
    io.err << "This was the keyspace 'default'.  For another one, pass --keyspace.\n";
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
  io.err << "kvstore-client: " << escape(options.title()) << ": "
         << escape(with_flags(options, error.message)) << '\n'
         << advice_for(options, error);
  if (error.kind == client::ErrorKind::kNotFound &&
      (options.command == "get" || options.command == "delete"))
    suggest_prefix(options, io);
  if (error.kind == client::ErrorKind::kUnauthenticated && !options.keyspace.empty() &&
      options.keyspace != "default")
    io.err << "If 'keyspace list' shows this keyspace as separate, only its own users apply.\n";
  if (!request.id.empty() && error.code != "request_too_old") {
    io.err << "To retry safely, run it again with --request-id " << escape(request.id)
           << " --request-revision " << request.revision << '\n';
  }
  return exit_code(error.kind);
}

int fail_locally(const Options& options, Io& io, const std::string& message) {
  return fail(options, io, local_error(message));
}

client::Error local_error(std::string message) {
  return {client::ErrorKind::kCancelled, "local_failure", std::move(message)};
}

client::Error usage_error(std::string message) {
  return {client::ErrorKind::kInvalidArgument, "invalid_argument", std::move(message)};
}

client::Error not_found_error(std::string message) {
  return {client::ErrorKind::kNotFound, "not_found", std::move(message)};
}

void suggest_prefix(const Options& options, Io& io) {
  if (io.progress && options.key.ends_with('/'))
    io.err << "For the keys below " << escape(options.key) << ", add --prefix.\n";
}

bool confirm(const std::string& question, Io& io) {
  io.out.flush();
  io.err << question << " [y/N] " << std::flush;
  std::string answer;
  std::getline(io.in, answer);
  const std::string_view word = sdk::trim(answer);
  return word == "y" || word == "Y" || word == "yes";
}

void print_bytes(const std::string& bytes, Io& io) {
  if (io.out_is_terminal) {
    io.out << escape_lines(bytes);
  } else {
    io.out << bytes;
  }
}

int print_json_text(const Options& options, Io& io, const std::string& text, int code) {
  const Json document = sdk::parse_json<Json>(text);
  if (document.is_discarded()) {
    return fail(options, io,
                {client::ErrorKind::kMalformedResponse, "malformed_response",
                 "the response is not valid JSON"});
  }
  print_json(document, io.out);
  return code;
}

int run(int argc, const char* const* argv, Io& io) {
  auto parsed = parse_options(argc, argv, io.out, io.err, io.progress);
  if (const int* code = std::get_if<int>(&parsed)) return *code;
  Options& options = std::get<Options>(parsed);
  if (const auto error = load_credentials(&options, io)) return fail(options, io, *error);
  auto client = client::Client::create(options.client_options());
  if (!client) return fail(options, io, client.error());
  const int code = options.handler(options, *client, io);
  io.out.flush();
  if (code == kExitDone) name_default(options, *client, io);
  // A failed write to standard output, such as on a full disk, must not look like success.
  if (!io.out && !reader_has_ended(io)) {
    io.err << "kvstore-client: cannot write to standard output\n";
    return kExitRefused;
  }
  return code;
}

}  // namespace kvstore::cli
