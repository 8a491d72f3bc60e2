#include "options.hpp"

#include <algorithm>

#include <kvstore/sdk/text/duration.hpp>
#include <kvstore/sdk/text/host_port.hpp>
#include <kvstore/sdk/text/size.hpp>

#include <fmt/format.h>
#include <unistd.h>

#include "arguments.hpp"
#include "base/commit.hpp"
#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "grpc/transport.hpp"
#include "help.hpp"
#include "host/flag_values.hpp"
#include "host/user_path.hpp"
#include "host/variables.hpp"
#include "progress.hpp"

namespace kvstore::cli {
namespace {

// The scheme depends on --tls.
constexpr const char* kDefaultHttpServer = "127.0.0.1:8081";
constexpr const char* kDefaultGrpcServer = "127.0.0.1:2379";
constexpr const char* kExitCodes =
    "Exit codes: 0 done, 1 not found or condition failed, 2 usage, 3 unreachable or no leader,\n"
    "4 outcome unknown, 5 refused, 6 not authenticated, 7 permission denied.";

// This command has no handler, because it needs the parser.
void add_completion_command(CLI::App& app, std::string& shell) {
  CLI::App& completion =
      *app.add_subcommand("completion", "Print a shell completion script")->fallthrough();
  add_argument(completion, "SHELL", shell, "bash, zsh or fish")
      ->check(CLI::IsMember({"bash", "zsh", "fish"}));
  completion.footer(
      "bash: source <(kvstore-client completion bash)\n"
      "zsh:  source <(kvstore-client completion zsh), after compinit\n"
      "fish: kvstore-client completion fish | source");
}

void add_program_options(CLI::App& app, Options& options) {
  app.set_version_flag("--version", std::string(kProgram) + " " + with_commit(KVS_VERSION));
  app.set_help_flag("--help,-h", "Print this help");
  const auto set_servers = [&options](const std::string& text) {
    options.servers = sdk::split_addresses(text);
  };
  app.add_option_function<std::string>("--server", set_servers,
                                       "Servers to try, separated by commas")
      ->envname("KVSTORE_SERVER")
      ->type_name("URL[,URL]")
      ->default_str(options.servers.front());
  app.add_option("--cluster", options.cluster,
                 "Expected cluster id (see cluster-status); servers in other clusters are skipped")
      ->envname("KVSTORE_CLUSTER")
      ->type_name("ID");
  app.add_option("--keyspace", options.keyspace, "The keyspace to use (default: that of the port)")
      ->envname("KVSTORE_KEYSPACE")
      ->check(check_keyspace_name)
      ->type_name("NAME");
  add_choice(app, "--read-from", options.read_from,
             {{"any", client::ReadFrom::kAny}, {"nearest", client::ReadFrom::kNearest}},
             "Server for reads and watches: nearest prefers --zone, then the fastest");
  app.add_option("--zone", options.zone, "Zone of this client, for --read-from nearest")
      ->envname("KVSTORE_ZONE")
      ->type_name("NAME");
  add_choice(app, "--protocol", options.protocol,
             {{"http", Protocol::kHttp}, {"grpc", Protocol::kGrpc}},
             "Protocol of the servers' addresses");
  add_choice(app, "--format", options.format, {{"json", Format::kJson}, {"table", Format::kTable}},
             "Output format");
  add_duration(app, "--timeout", options.timeout, 1ms, 1h,
               "Timeout including retries, such as 500ms, 2s or 1m")
      ->default_str("5s");
  app.add_flag("--wait-for-server", options.wait_for_server,
               "If no server accepts a connection, keep trying until the timeout");
}

// load_credentials() reads the variables of the credentials, because a flag overrides all of them.
void add_security_options(CLI::App& app, SecurityOptions& security) {
  app.add_option("--tls", security.tls_dir,
                 "Directory with ca.crt, and optionally client.crt, client.key and crl.pem")
      ->envname("KVSTORE_TLS")
      ->type_name("PATH");
  app.add_option("--tls-ca", security.ca_file, "Trust the CAs in this file instead of ca.crt")
      ->needs("--tls")
      ->type_name("PATH");
  CLI::Option* user =
      app.add_option("--user", security.user, "Log in as this user (or KVSTORE_USER)")
          ->check(check_auth_name)
          ->type_name("NAME");
  CLI::Option* password =
      app.add_option(
             "--password-file", security.password_file,
             "File with the password (or KVSTORE_PASSWORD_FILE, KVSTORE_PASSWORD; default: ask)")
          ->type_name("PATH");
  app.add_option(
         "--token-file", security.token_file,
         "File with a service key or a session token (or KVSTORE_TOKEN_FILE, KVSTORE_TOKEN)")
      ->type_name("PATH")
      ->excludes(user)
      ->excludes(password);
}

// Applies the server's rule to each path of `app` and its commands, drops a final CR from the
// values that may come from a variable, and trims the items of lists.
void add_input_rules(CLI::App& app, std::vector<std::string>* warnings) {
  for (CLI::Option* option : app.get_options()) {
    if (option->get_delimiter() == ',')
      option->transform([](const std::string& item) { return std::string(sdk::trim(item)); });
    const std::string type = option->get_type_name();
    const bool is_path =
        type == "PATH" || type == "FILE" || type == "DIR" || option->get_name() == "FILE";
    if (!is_path && option->get_envname().empty()) continue;
    option->transform([&app, is_path, warnings](std::string text) {
      // For "completion" and --help, CLI11 reads the variables of all commands.
      if (!is_path || !app.parsed()) return text.substr(0, text.size() - text.ends_with('\r'));
      // An unset shell variable must not turn TLS off, or select another credential or output.
      require(!text.empty(), "the path is empty");
      const auto path = host::resolve_path(std::move(text), warnings);
      require(path.status().ok(), path.status().message());
      return *path;
    });
  }
  for (CLI::App* command : app.get_subcommands({})) add_input_rules(*command, warnings);
}

// Returns the command named by the arguments, such as "member add".  It may be partial or empty.
std::string command_of(const CLI::App& app) {
  const auto chosen = app.get_subcommands();
  if (chosen.empty()) return {};
  const std::string below = command_of(*chosen.front());
  return chosen.front()->get_name() + (below.empty() ? "" : " " + below);
}

// Says how the durations and sizes without a unit were understood.  So that ordinary scripts stay
// quiet, only a terminal is told about a size, or about a duration of up to a minute.
void explain_units(const CLI::App& app, bool is_terminal, std::vector<std::string>* notes) {
  for (const CLI::Option* option : app.get_options()) {
    if (option->count() == 0 || sdk::has_unit(option->results().back())) continue;
    const std::string& number = option->results().back();
    const std::string start = option->get_name() + " " + number + " is in ";
    const uint64_t ms = sdk::parse_duration_ms(number, UINT64_MAX).value_or(0);
    if (option->get_type_name() == "DURATION" && ms > (is_terminal ? 0 : 60'000)) {
      const double days = static_cast<double>(ms) / 86'400'000;
      notes->push_back(start + "seconds: " + seconds_text(ms) +
                       (days < 2 ? "" : fmt::format(", or {:.1f} days", days)));
    }
    const uint64_t bytes = sdk::parse_size_bytes(number).value_or(0);
    if (option->get_type_name() == "SIZE" && is_terminal && bytes != 0)
      notes->push_back(start + "bytes: " + format_bytes(bytes));
  }
  for (const CLI::App* command : app.get_subcommands()) explain_units(*command, is_terminal, notes);
}

// Adds the options of `app` and of its chosen command that a variable could be meant to set.  An
// option of a command needs a name of several words, because scripts use names such as
// KVSTORE_PREFIX for their own purposes.
void add_unset_options(const CLI::App& app, std::vector<host::Nameable>* settings) {
  for (const CLI::Option* option : app.get_options()) {
    if (option->count() != 0) continue;
    if (option->check_lname("key-file") && !option->get_envname().empty()) {
      // The server's word for a key.  A copy must not stay plaintext because of it.
      settings->push_back({"ENCRYPTION_KEY", "did you mean " + option->get_envname() + '?'});
    }
    if (!option->get_envname().empty())
      settings->push_back(host::nameable_variable(option->get_envname()));
    for (const std::string& name : option->get_lnames()) {
      const bool is_global = app.get_parent() == nullptr && name != "version" && name != "help";
      if (is_global || name.find('-') != name.npos) settings->push_back({name, "use --" + name});
    }
  }
  for (const CLI::App* command : app.get_subcommands()) add_unset_options(*command, settings);
}

void refuse_ineffective_variables(const CLI::App& app) {
  std::vector<host::Nameable> settings;
  for (const char* name : {"KVSTORE_USER", "KVSTORE_PASSWORD", "KVSTORE_PASSWORD_FILE",
                           "KVSTORE_TOKEN", "KVSTORE_TOKEN_FILE"})
    settings.push_back(host::nameable_variable(name));
  add_unset_options(app, &settings);
  for (const std::string& name : host::unknown_variables(environ)) {
    const Status status = host::check_variable(name, settings);
    require(status.ok(), status.message());
  }
}

// These go to the keyspace "default", so that they also work while KVSTORE_KEYSPACE is set.
// Changes of members do not: their user could mean the replicas, so the server must refuse them.
bool concerns_cluster(const std::string& command) {
  return command.starts_with("keyspace ") || command.starts_with("feature-level ");
}

void check_keyspace_flag(const CLI::App& app, const Options& options) {
  if (!is_typed(app, "--keyspace")) return;
  require(!options.all_keyspaces, "--keyspace cannot be used with --all-keyspaces");
  const std::string& named = options.keyspaces.keyspace.name;
  require(!concerns_cluster(command_of(app)) || named.empty() || named == options.keyspace ||
              options.keyspace == "default",
          "--keyspace " + options.keyspace + " contradicts the name '" + named + "'");
}

void add_given_flags(const CLI::App& app, std::vector<std::string>* flags) {
  for (const CLI::Option* option : app.parse_order()) {
    if (!option->get_lnames().empty()) flags->push_back(option->get_lnames().front());
  }
  for (const CLI::App* command : app.get_subcommands()) add_given_flags(*command, flags);
}

std::string usage_message(const CLI::App& app, const CLI::ParseError& error) {
  const CLI::App* command = &app;
  while (!command->get_subcommands().empty()) command = command->get_subcommands().front();
  const std::string word = app.remaining().empty() ? "" : app.remaining().front();
  if (!command->get_subcommands({}).empty() && !app.remaining().empty()) {
    return "unknown command or option '" + escape(word) + "'" + suggestion_for(*command, word);
  }
  const std::string suggestion = word.starts_with('-') ? suggestion_for(*command, word) : "";
  // The value of an unknown option is taken for an argument, which may cause other errors.
  const bool hides_option = word.starts_with("--") && error.get_name() == "ExcludesError";
  if (!suggestion.empty() || hides_option)
    return "unknown option '" + escape(word) + "'" + suggestion;
  if (dynamic_cast<const CLI::ExtrasError*>(&error) != nullptr) {
    // This error lists the arguments backwards, so pass them in reverse.
    return CLI::ExtrasError(app.remaining_for_passthrough(true)).what();
  }
  const std::string_view message = error.what();
  if (const size_t end = message.find(": At Most 1 required"); end != message.npos)
    return std::string(message.substr(0, end)) + " is given more than once";
  return error.what();
}

}  // namespace

client::ClientOptions Options::client_options() const {
  return {.servers = servers,
          .timeout = timeout,
          .request_ids = request_ids,
          .cluster = cluster,
          .transport = protocol == Protocol::kGrpc ? &client::kGrpcTransport : nullptr,
          .tls = security.tls,
          .token = security.token,
          .user = security.password.empty() ? "" : security.user,
          .password = security.password,
          .keyspace = keyspace,
          .read_from = read_from,
          .zone = zone,
          .wait_for_server = wait_for_server,
          .token_file = security.token.empty() ? "" : security.secret_file,
          .password_file = security.password.empty() ? "" : security.secret_file};
}

client::KeyRange Options::range() const {
  if (!key.empty()) return client::KeyRange::of_key(key);
  return prefix.empty() ? client::KeyRange::all() : client::KeyRange::of_prefix(prefix);
}

std::string Options::title() const {
  std::string subject = !key.empty() ? key : !prefix.empty() ? prefix : node_id;
  if (subject.empty()) subject = keyspaces.keyspace.name;
  if (lease_id != 0) subject = std::to_string(lease_id);
  return subject.empty() ? command : command + " " + subject;
}

std::optional<std::chrono::milliseconds> parse_duration(std::string_view text,
                                                        std::chrono::milliseconds min,
                                                        std::chrono::milliseconds max) {
  const auto ms = sdk::parse_duration_ms(text, static_cast<uint64_t>(max.count()));
  if (!ms || std::chrono::milliseconds(*ms) < min) return std::nullopt;
  return std::chrono::milliseconds(*ms);
}

std::variant<Options, int> parse_options(int argc, const char* const* argv, std::ostream& out,
                                         std::ostream& err, bool err_is_terminal) {
  CLI::App app("Command-line client for a kvstore cluster.", kProgram);
  Options options;
  std::string shell;
  app.require_subcommand(1);
  app.footer(kExitCodes);
  add_program_options(app, options);
  add_security_options(app, options.security);
  add_key_commands(app, options);
  add_txn_command(app, options);
  add_watch_command(app, options);
  group_commands(app, "keys");
  add_history_command(app, options);
  add_undo_command(app, options);
  add_import_command(app, options);
  add_export_command(app, options);
  group_commands(app, "past and bulk data");
  add_lease_commands(app, options);
  add_lock_command(app, options);
  add_elect_command(app, options);
  group_commands(app, "coordination");
  add_cluster_commands(app, options);
  add_keyspace_commands(app, options);
  add_namespace_commands(app, options);
  add_top_command(app, options);
  add_level_commands(app, options);
  group_commands(app, "running a cluster");
  add_snapshot_commands(app, options);
  add_backup_commands(app, options);
  add_mirror_commands(app, options);
  add_recovery_commands(app, options);
  add_data_dir_commands(app, options);
  group_commands(app, "backups and recovery");
  add_auth_commands(app, options);
  add_user_commands(app, options);
  add_role_commands(app, options);
  add_service_key_commands(app, options);
  add_cert_commands(app, options);
  add_audit_command(app, options);
  group_commands(app, "security");
  add_bench_command(app, options);
  add_completion_command(app, shell);
  group_commands(app, "other tasks");
  add_examples(app);
  std::vector<std::string> warnings;
  add_input_rules(app, &warnings);
  try {
    std::vector<std::string> arguments(argv + 1, argv + argc);
    options.command_line = prepare_arguments(app, &arguments);
    host::check_flag_values(app, &arguments);
    std::ranges::reverse(arguments);  // as CLI11 expects
    app.parse(arguments);
    refuse_ineffective_variables(app);
    check_keyspace_flag(app, options);
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return app.exit(error, out, err);  // --help or --version
    const std::string command = command_of(app);
    err << kProgram << ": " << (command.empty() ? "" : command + ": ")
        << escape_lines(usage_message(app, error)) << "\nTry '" << kProgram
        << (command.empty() ? "" : " ") << command << " --help'.\n";
    return kExitUsage;
  }
  explain_units(app, err_is_terminal, &warnings);
  for (const std::string& warning : warnings) err << kProgram << ": " << escape(warning) << '\n';
  if (options.handler == nullptr) {
    out << completion_script(app, shell);
    return kExitDone;
  }
  if (app.count("--server") == 0) {
    options.servers = {
        std::string(options.security.tls_dir.empty() ? "http://" : "https://") +
        (options.protocol == Protocol::kGrpc ? kDefaultGrpcServer : kDefaultHttpServer)};
  }
  options.command = command_of(app);
  add_given_flags(app, &options.given_flags);
  if (options.all_keyspaces) options.keyspace.clear();  // it may come from the environment
  if (concerns_cluster(options.command) && !options.keyspace.empty())
    options.keyspace = options.protocol == Protocol::kHttp ? "default" : "";
  return options;
}

}  // namespace kvstore::cli
