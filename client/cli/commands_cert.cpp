// cert init, node, user, renew, revoke, rotate-ca, show.
#include <algorithm>
#include <filesystem>
#include <functional>
#include <map>
#include <set>

#include <kvstore/sdk/text/ascii.hpp>

#include <fmt/format.h>

#include "cert/directory.hpp"
#include "command.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "lib/http.hpp"

namespace kvstore::cli {
namespace {

constexpr const char* kNameRule =
    "use 1 to 64 letters, digits, '.', '-' and '_', starting with a letter or digit";

// Parses "NAME" or "NAME=HOST,HOST".
cert::Subject parse_node(const std::string& text) {
  const size_t equal = std::min(text.find('='), text.size());
  cert::Subject node{cert::Kind::kNode, text.substr(0, equal), {}};
  const auto add = [&](const std::string& host) {
    if (std::ranges::count(node.hosts, host) == 0) node.hosts.push_back(host);
  };
  for (size_t begin = equal + 1; begin <= text.size();) {
    const size_t comma = std::min(text.find(',', begin), text.size());
    add(std::string(sdk::trim(text.substr(begin, comma - begin))));
    begin = comma + 1;
  }
  for (const char* host : {"localhost", "127.0.0.1", "::1"}) add(host);
  return node;
}

std::string check_subject_name(const std::string& name) {
  return cert::is_subject_name(name) ? "" : "'" + name + "' is not a valid name: " + kNameRule;
}

std::string check_node(const std::string& text) {
  const cert::Subject node = parse_node(text);
  for (const std::string& host : node.hosts) {
    if (cert::is_host(host)) continue;
    return "'" + host + "' is not a host name or an IP address: omit the port and brackets";
  }
  return check_subject_name(node.name);
}

std::vector<cert::Subject> subjects_of(const Options& options, cert::Kind kind) {
  std::vector<cert::Subject> out;
  for (const std::string& text : options.cert.names) {
    out.push_back(kind == cert::Kind::kNode ? parse_node(text) : cert::Subject{kind, text, {}});
  }
  return out;
}

std::chrono::seconds certificate_ttl(const Options& options) {
  return std::chrono::duration_cast<std::chrono::seconds>(options.cert.ttl);
}

std::string cert_path(const Options& options, const std::string& name) {
  return std::filesystem::path(options.cert.dir) / name;
}

// Runs `change`, which returns the next steps, and prints them with the files that it wrote.
int change_directory(const Options& options, Io& io,
                     const std::function<std::string(cert::Directory&)>& change) {
  try {
    cert::Directory directory(options.cert.dir);
    const std::string next = change(directory);
    if (options.format == Format::kJson) {
      print_json({{"written", directory.written()}, {"next", next}}, io.out);
      return kExitDone;
    }
    std::map<std::string, std::string> folders;
    for (const std::filesystem::path file : directory.written()) {
      folders[file.parent_path()] += " " + file.filename().string();
    }
    for (const auto& [folder, files] : folders)
      print_bytes("wrote " + folder + ':' + files + '\n', io);
    print_bytes('\n' + next + '\n', io);
    return kExitDone;
  } catch (const std::runtime_error& error) {
    return fail_locally(options, io, error.what());
  }
}

std::string node_advice(const Options& options, const cert::Directory& directory,
                        const cert::Subject& node) {
  return fmt::format(
      "Copy each node's directory to its machine, and start the node with it:\n"
      "  kvstore-server --node-id {} --set cluster_name={} --set tls.dir={} ...\n"
      "To serve other machines, it also needs --set auth.required=true.",
      node.name, directory.cluster(), cert_path(options, node.name));
}

int run_cert_init(const Options& options, client::Client&, Io& io) {
  std::error_code error;
  if (std::filesystem::create_directories(options.cert.dir, error)) {
    std::filesystem::permissions(options.cert.dir, std::filesystem::perms::owner_all, error);
  }
  if (error) return fail_locally(options, io, options.cert.dir + ": " + error.message());
  return change_directory(options, io, [&](cert::Directory& directory) {
    auto subjects = subjects_of(options, cert::Kind::kNode);
    subjects.push_back({cert::Kind::kUser, "root", {}});
    directory.init(options.cert.cluster, subjects, certificate_ttl(options));
    const std::string& host = subjects.front().hosts.front();
    return fmt::format(
        "{}\nConnect as the administrator:\n"
        "  kvstore-client --tls {} --server https://{}:8081 cluster-status\n"
        "Do not copy {} to the nodes.  Anyone who has it can control the cluster.",
        node_advice(options, directory, subjects.front()), cert_path(options, "root"),
        host.find(':') == host.npos ? host : "[" + host + "]", cert_path(options, "ca.key"));
  });
}

int run_cert_node(const Options& options, client::Client&, Io& io) {
  return change_directory(options, io, [&](cert::Directory& directory) {
    const auto nodes = subjects_of(options, cert::Kind::kNode);
    directory.add(nodes, certificate_ttl(options));
    return node_advice(options, directory, nodes.front());
  });
}

int run_cert_user(const Options& options, client::Client&, Io& io) {
  return change_directory(options, io, [&](cert::Directory& directory) {
    directory.add(subjects_of(options, cert::Kind::kUser), certificate_ttl(options));
    const std::string& name = options.cert.names.front();
    return fmt::format(
        "Create the user if it does not exist, and give it its directory:\n"
        "  kvstore-client --tls {} user add {} --role ROLE --no-password\n"
        "  kvstore-client --tls {} get KEY",
        cert_path(options, "root"), name, cert_path(options, name));
  });
}

int run_cert_renew(const Options& options, client::Client&, Io& io) {
  return change_directory(options, io, [&](cert::Directory& directory) {
    directory.renew(options.cert.names, options.cert.new_key, certificate_ttl(options));
    std::string next =
        "Copy the directories to their nodes and users.  Nodes reload them without a restart.";
    if (directory.is_rotating()) {
      next += "\nWhen all nodes and users have a new certificate, run 'cert rotate-ca finish'.";
    }
    return next;
  });
}

int run_cert_revoke(const Options& options, client::Client&, Io& io) {
  return change_directory(options, io, [&](cert::Directory& directory) {
    directory.revoke(options.cert.names);
    return "Copy crl.pem to every node and user.  Nodes reload it without a restart.";
  });
}

int run_rotation_begin(const Options& options, client::Client&, Io& io) {
  return change_directory(options, io, [&](cert::Directory& directory) {
    directory.begin_rotation();
    return "ca.crt now has the old and the new CA.  Copy the directories to all nodes and users.\n"
           "Run 'cert renew' only when all of them have the new ca.crt.";
  });
}

int run_rotation_finish(const Options& options, client::Client&, Io& io) {
  return change_directory(options, io, [&](cert::Directory& directory) {
    directory.finish_rotation();
    return "ca.crt now has only the new CA.  Copy the directories to all nodes and users.\n"
           "The old certificates then stop working.";
  });
}

struct ShownCertificate {
  std::string source;
  cert::Description description;
  bool is_revoked = false;
};

void show_file(const std::filesystem::path& file, std::vector<ShownCertificate>* out) {
  std::vector<std::string> revoked;
  if (const auto crl = file.parent_path() / "crl.pem"; std::filesystem::exists(crl)) {
    revoked = cert::parse_revoked(cert::read_file(crl), crl);
  }
  for (const auto& certificate : cert::parse_certificates(cert::read_file(file), file)) {
    cert::Description description = cert::describe(certificate);
    const bool is_revoked = std::ranges::count(revoked, description.serial) != 0;
    out->push_back({file, std::move(description), is_revoked});
  }
}

// Shows the *.crt files of the directory, and the nodes and users below it.
void show_directory(const std::filesystem::path& path, std::vector<ShownCertificate>* out) {
  std::set<std::filesystem::path> files, below;
  for (const auto& entry : std::filesystem::directory_iterator(path)) {
    if (entry.path().extension() == ".crt") files.insert(entry);
    if (!entry.is_directory()) continue;
    for (const char* name : {"node.crt", "client.crt"}) {
      if (std::filesystem::exists(entry.path() / name)) below.insert(entry.path() / name);
    }
  }
  for (const auto& file : files) show_file(file, out);
  for (const auto& file : below) show_file(file, out);
  if (out->empty()) throw cert::Failure(path.string() + " has no *.crt files");
}

// Shows the certificates even if they are not trusted, because that explains a failed connection.
std::optional<client::Error> show_server(const std::string& url, std::chrono::milliseconds timeout,
                                         std::vector<ShownCertificate>* out) {
  const auto endpoint = client::parse_endpoint(url);
  if (!endpoint) return endpoint.error();
  client::HttpConnection connection(*endpoint, {nullptr, client::TlsContext::create_unverified()});
  if (const auto error = connection.connect(client::Clock::now() + timeout, nullptr)) {
    return client::Error{client::ErrorKind::kUnreachable, "unreachable", url + ": " + *error};
  }
  for (const auto& certificate : cert::parse_certificates(connection.server_certificates(), url)) {
    out->push_back({url, cert::describe(certificate)});
  }
  return std::nullopt;
}

const char* state_of(const ShownCertificate& shown) {
  const std::time_t now = std::time(nullptr);
  if (shown.is_revoked) return "revoked";
  if (now > shown.description.not_after) return "expired";
  return now < shown.description.not_before ? "not_yet_valid" : "valid";
}

void print_certificates(const Options& options, const std::vector<ShownCertificate>& all, Io& io) {
  Json documents = Json::array();
  Table table({"SOURCE", "IDENTITY", "ISSUER", "EXPIRES", "STATE", "HOSTS"});
  for (const ShownCertificate& shown : all) {
    const cert::Description& about = shown.description;
    const std::string state = state_of(shown);
    documents.push_back({{"source", shown.source},
                         {"common_name", about.common_name},
                         {"uri", about.uri},
                         {"hosts", about.hosts},
                         {"ca", about.is_authority},
                         {"issuer", about.issuer},
                         {"serial", about.serial},
                         {"sha256", about.sha256},
                         {"not_before", utc_text(about.not_before)},
                         {"not_after", utc_text(about.not_after)},
                         {"state", state}});
    const bool has_identity = !about.is_authority && !about.uri.empty();
    table.add({{escape(shown.source)},
               {escape(has_identity ? about.uri : about.common_name), Colour::kStrong},
               {escape(about.issuer)},
               {utc_text(about.not_after)},
               {state, state == "valid" ? Colour::kGood : Colour::kBad},
               {about.hosts.empty() ? "-" : escape(fmt::to_string(fmt::join(about.hosts, ",")))}});
  }
  if (options.format == Format::kJson) {
    print_json({{"certificates", std::move(documents)}}, io.out);
  } else {
    table.print(io.out, io.colours);
  }
}

int run_cert_show(const Options& options, client::Client&, Io& io) {
  const std::string& source = options.file.empty() ? options.cert.dir : options.file;
  std::vector<ShownCertificate> all;
  try {
    if (source.starts_with("https://")) {
      if (auto error = show_server(source, options.timeout, &all)) return fail(options, io, *error);
      io.err << "These certificates were not verified against a CA.\n";
    } else if (std::filesystem::is_directory(source)) {
      show_directory(source, &all);
    } else {
      show_file(source, &all);
    }
  } catch (const std::runtime_error& error) {
    return fail_locally(options, io, error.what());
  }
  print_certificates(options, all, io);
  return kExitDone;
}

CLI::App& add_directory_command(CLI::App& parent, Options& options, const std::string& name,
                                Handler handler, const std::string& description) {
  CLI::App& command = add_command(parent, options, name, handler, description);
  command.add_option("--dir", options.cert.dir, "Directory of the CA")
      ->envname("KVSTORE_CERT_DIR")
      ->type_name("PATH")
      ->capture_default_str();
  return command;
}

CLI::App& add_issuing_command(CLI::App& parent, Options& options, const std::string& name,
                              Handler handler, const std::string& description) {
  CLI::App& command = add_directory_command(parent, options, name, handler, description);
  add_duration(command, "--ttl", options.cert.ttl, 1s, 10 * kTtlMax,
               "Lifetime of the certificates, 1s to 87600h")
      ->default_str("8760h");
  return command;
}

}  // namespace

void add_cert_commands(CLI::App& app, Options& options) {
  CLI::App& group = add_group(app, "cert", "Create, renew, revoke and show TLS certificates");
  const auto add_nodes = [&](CLI::App& command) {
    add_argument(command, "NODE", options.cert.names,
                 "NAME=HOST[,HOST]: a node id, and the names or IP addresses at which clients "
                 "and peers reach the node; localhost is always included")
        ->check(check_node);
  };
  const auto add_names = [&](CLI::App& command, const char* help) {
    return command.add_option("NAME", options.cert.names, help)
        ->check(check_subject_name)
        ->type_name("");
  };
  CLI::App& init = add_issuing_command(group, options, "init", run_cert_init,
                                       "Create a CA, and certificates for the nodes and for root");
  add_nodes(init);
  init.add_option("--cluster", options.cert.cluster, "The servers' cluster_name, in lower case")
      ->check([](const std::string& name) {
        if (cert::is_cluster_name(name)) return std::string();
        return "'" + name + "' is not a valid name: " + kNameRule + ", in lower case";
      })
      ->type_name("NAME")
      ->capture_default_str();
  add_nodes(add_issuing_command(group, options, "node", run_cert_node, "Issue node certificates"));
  add_names(add_issuing_command(group, options, "user", run_cert_user, "Issue user certificates"),
            "User names")
      ->required();
  CLI::App& renew = add_issuing_command(group, options, "renew", run_cert_renew,
                                        "Issue certificates again, with the same names");
  add_names(renew, "Nodes and users (default: all)");
  renew.add_flag("--new-key", options.cert.new_key, "Also replace the private keys");
  add_names(add_directory_command(group, options, "revoke", run_cert_revoke,
                                  "Revoke all certificates of nodes or users"),
            "Nodes and users")
      ->required();
  CLI::App& rotate = add_group(group, "rotate-ca", "Replace the CA: begin, renew, finish");
  add_directory_command(rotate, options, "begin", run_rotation_begin, "Add a new CA");
  add_directory_command(rotate, options, "finish", run_rotation_finish, "Remove the old CA");
  add_directory_command(group, options, "show", run_cert_show, "Show certificates")
      .add_option("SOURCE", options.file, "A directory, a file or an https:// URL (default: --dir)")
      ->type_name("PATH");
}

}  // namespace kvstore::cli
