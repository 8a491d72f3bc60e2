#include "host/etcd/network.hpp"

#include <algorithm>
#include <cctype>
#include <map>
#include <set>

#include <kvstore/sdk/text/peer_url.hpp>

#include <boost/algorithm/string/case_conv.hpp>
#include <fmt/format.h>
#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

namespace kvstore::host::etcd {
namespace {

struct Url {
  bool has_tls = false;
  sdk::HostPort tcp{"localhost", 0};
  std::string path{};  // of a Unix domain socket

  bool is_ipv6() const { return tcp.host.find(':') != std::string::npos; }
  auto peer_rank() const { return std::pair(!path.empty(), sdk::peer_url_rank(has_tls, tcp)); }
  std::string address() const {
    return path.empty() ? tcp.text() : std::string(sdk::kUnixPrefix) + path;
  }
  std::string text() const {
    return fmt::format("{}{}://{}", path.empty() ? "http" : "unix", has_tls ? "s" : "",
                       path.empty() ? tcp.text() : path);
  }
};

// Drops the user, the query and the fragment, which etcd ignores, and decodes an IPv6 zone.
std::string host_and_port(std::string text) {
  text.resize(std::min(text.size(), text.find_first_of("?#")));
  if (const size_t at = text.rfind('@', text.find('/')); at != std::string::npos)
    text.erase(0, at + 1);
  if (const size_t zone = text.find("%25"); zone != std::string::npos && text[zone + 3] != ']')
    text.erase(zone + 1, 2);
  return text.starts_with(':') ? "0.0.0.0" + text : text;
}

Url parse_url(std::string_view flag, std::string_view text, Translation* t) {
  const size_t end = text.find(":/");
  const std::string scheme = boost::algorithm::to_lower_copy(std::string(text.substr(0, end)));
  std::string rest(end == std::string::npos ? "" : text.substr(end + 1));
  if (rest.starts_with("//")) rest.erase(0, 2);
  const bool has_tls = scheme.ends_with('s');
  std::string reason = "the scheme must be http, https, unix or unixs";
  if ((scheme == "unix" || scheme == "unixs") && !rest.empty())
    return {.has_tls = has_tls, .path = rest};
  if (scheme == "http" || scheme == "https") {
    const auto tcp = sdk::parse_host_port(host_and_port(rest), &reason);
    if (tcp) return {has_tls, *tcp};
    if (rest.find('/') != std::string::npos)
      reason = "it must end with the port; separate URLs with commas";
  }
  t->fail(flag, fmt::format("{:?} is not a URL such as http://10.0.0.1:2379: {}", text, reason));
  return {};
}

// Returns the wildcards that together serve all address families of this machine.
std::vector<std::string> wildcards() {
  const int probe = ::socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (probe < 0) return {"0.0.0.0"};
  int is_v6_only = 0;
  socklen_t size = sizeof is_v6_only;
  ::getsockopt(probe, IPPROTO_IPV6, IPV6_V6ONLY, &is_v6_only, &size);
  ::close(probe);
  std::vector<std::string> hosts{"::"};
  if (is_v6_only != 0) hosts.emplace_back("0.0.0.0");
  return hosts;
}

// Returns the URLs of a flag, or else the one in `otherwise`.
std::vector<Url> urls_of(std::string_view flag, Translation* t, const std::string& otherwise = "") {
  std::vector<Url> urls;
  for (const std::string& text : t->list(flag)) urls.push_back(parse_url(flag, text, t));
  if (urls.empty() && !otherwise.empty()) urls.push_back(parse_url(flag, otherwise, t));
  // In etcd, either wildcard stands for both families.
  for (Url& url : urls) {
    if (url.tcp.is_wildcard()) url.tcp.host = wildcards().front();
  }
  return urls;
}

// Puts first the URL that clients on other machines should use.
void sort_urls(std::vector<Url>* urls) {
  std::ranges::stable_sort(*urls, {}, [](const Url& url) {
    return std::tuple(!url.has_tls, !url.path.empty(), url.tcp.is_loopback());
  });
}

// ---- TLS

// `role` is "client" or "peer".  Returns true if the names are restricted.
bool translate_allowed_names(const std::string& role, Translation* t) {
  const std::string cn = role + "-cert-allowed-cn", host = role + "-cert-allowed-hostname";
  if (t->has(cn) && t->has(host))
    t->fail(cn, "cannot be combined with --" + host + "; remove one of them");
  const std::string& flag = t->has(cn) ? cn : host;
  if (!t->has(flag)) return false;
  std::vector<std::string> patterns = t->list(flag);
  if (patterns.empty()) t->fail(flag, "lists no name");
  for (std::string& name : patterns) name.insert(0, t->has(cn) ? "CN=" : "SAN=");
  t->set(flag, "tls." + role + "_names", patterns);
  return true;
}

void require_all(std::initializer_list<const char*> flags, const char* why, Translation* t) {
  for (const char* flag : flags) {
    if (!t->has(flag)) t->fail(flag, fmt::format("is missing; {}", why));
  }
}

void warn_without_tls(std::initializer_list<const char*> flags, Translation* t) {
  for (const char* flag : flags) {
    if (t->text(flag, "false") != "false")
      t->warn(flag, "has no effect: no URL that it applies to has https://");
  }
}

void translate_peer_tls(bool has_tls, Translation* t) {
  if (!has_tls) {
    return warn_without_tls({"peer-cert-file", "peer-key-file", "peer-trusted-ca-file",
                             "peer-auto-tls", "peer-client-cert-auth", "peer-cert-allowed-cn",
                             "peer-cert-allowed-hostname", "peer-crl-file"},
                            t);
  }
  if (t->is_on("peer-auto-tls") && !t->has("peer-cert-file")) {
    for (const char* flag :
         {"peer-trusted-ca-file", "peer-client-cert-auth", "peer-cert-allowed-cn",
          "peer-cert-allowed-hostname", "peer-crl-file"}) {
      if (t->text(flag, "false") != "false")
        t->fail(
            flag,
            "cannot be honoured with --peer-auto-tls, which verifies nothing; remove one of them");
    }
    return t->set("peer-auto-tls", "tls.self_signed_peers", true);
  }
  require_all({"peer-cert-file", "peer-key-file", "peer-trusted-ca-file"},
              "a peer URL with https:// needs it, or --peer-auto-tls alone", t);
  t->copy("peer-cert-file", "tls.cert_file");
  t->copy("peer-key-file", "tls.key_file");
  t->copy("peer-trusted-ca-file", "tls.ca_file");
  t->set("peer-trusted-ca-file", "tls.unnamed_peers", true);
  t->copy("peer-crl-file", "tls.crl_file");
  translate_allowed_names("peer", t);
  t->set("peer-skip-client-san-verification", "tls.verify_peer_hosts",
         t->is_on("peer-skip-client-san-verification") ? "outgoing" : "all");
}

void translate_client_tls(bool has_tls, Translation* t) {
  if (!has_tls) {
    t->set("listen-client-urls", "tls.clients", "off");
    return warn_without_tls(
        {"cert-file", "key-file", "trusted-ca-file", "auto-tls", "client-cert-auth",
         "client-cert-allowed-cn", "client-cert-allowed-hostname", "client-crl-file"},
        t);
  }
  if (t->is_on("auto-tls") && !t->has("cert-file")) {
    t->set("auto-tls", "tls.self_signed_api", true);
  } else {
    require_all({"cert-file", "key-file"}, "a client URL with https:// needs it, or --auto-tls", t);
    t->copy("cert-file", "tls.api_cert_file");
    t->copy("key-file", "tls.api_key_file");
  }
  if (translate_allowed_names("client", t) || t->is_on("client-cert-auth"))
    require_all({"trusted-ca-file"}, "it names the CAs that sign the certificates of clients", t);
  // In etcd, the CA alone makes a certificate necessary.  Only the other flag makes its CN a user.
  t->copy("trusted-ca-file", "tls.client_ca_file");
  t->set("trusted-ca-file", "tls.client_certificate",
         t->has("trusted-ca-file") ? "required" : "off");
  t->set("client-cert-auth", "tls.certificate_users", t->is_on("client-cert-auth"));
  t->copy("client-crl-file", "tls.crl_file");
  if (t->has("client-crl-file") && t->has("peer-crl-file") &&
      t->text("client-crl-file") != t->text("peer-crl-file"))
    t->fail("client-crl-file", "differs from --peer-crl-file; put both lists into one PEM file");
  if (t->has("cipher-suites"))
    t->set("cipher-suites", "tls.cipher_suites", t->list("cipher-suites"));
  const std::string version = t->text("tls-min-version", "TLS1.2");
  if (version != "TLS1.2" && version != "TLS1.3")
    return t->fail("tls-min-version", "must be TLS1.2 or TLS1.3");
  t->set("tls-min-version", "tls.min_version", version.substr(3));
}

// ---- Members

// Returns the one URL of a member that is used.
Url only_peer_url(std::string_view flag, const std::vector<Url>& urls, Translation* t) {
  Url url = std::ranges::min(urls, {}, &Url::peer_rank);
  if (std::ranges::count(urls, url.text(), &Url::text) != std::ssize(urls))
    t->warn(flag, "has several URLs for a member; only " + url.address() + " is used");
  if (!url.path.empty())
    t->fail(flag, "members cannot use Unix domain sockets; use http:// or https://");
  return url;
}

// Returns the socket addresses of a URL as bytes, or none if its host is unknown.
std::set<std::string> resolve(const Url& url) {
  std::set<std::string> addresses;
  addrinfo* found = nullptr;
  const addrinfo hints{};
  if (::getaddrinfo(url.tcp.host.c_str(), std::to_string(url.tcp.port).c_str(), &hints, &found) !=
      0)
    return addresses;
  for (const addrinfo* at = found; at != nullptr; at = at->ai_next)
    addresses.emplace(reinterpret_cast<const char*>(at->ai_addr), at->ai_addrlen);
  ::freeaddrinfo(found);
  return addresses;
}

// Returns true if other members reach `listen` at `advertised`, without NAT or a proxy.
bool serves(const Url& listen, const Url& advertised) {
  if (listen.tcp.port != advertised.tcp.port) return false;
  if (listen.tcp.is_wildcard() || listen.tcp == advertised.tcp) return true;
  // /etc/hosts often gives a machine's own name a loopback address.
  if (listen.tcp.is_loopback() != advertised.tcp.is_loopback()) return false;
  const std::set<std::string> dialed = resolve(advertised);
  return std::ranges::any_of(resolve(listen),
                             [&](const std::string& at) { return dialed.contains(at); });
}

// A node has one listener for members.  Returns that of `urls` at which they arrive, given all URLs
// that it advertises.
Url peer_listener(const std::vector<Url>& urls, const std::vector<Url>& advertised,
                  Translation* t) {
  constexpr std::string_view kFlag = "listen-peer-urls";
  if (urls.size() == 1 && advertised.size() == 1) return only_peer_url(kFlag, urls, t);
  const Url own = std::ranges::min(advertised, {}, &Url::peer_rank);
  const auto distance = [&](const Url& url) {
    return std::tuple(!url.path.empty(), !serves(url, own), url.tcp.is_loopback(),
                      url.has_tls != own.has_tls, url.is_ipv6() != own.is_ipv6(),
                      url.tcp.port != own.tcp.port, url.peer_rank());
  };
  Url listen = only_peer_url(kFlag, {std::ranges::min(urls, {}, distance)}, t);
  if (serves(listen, own)) {
    if (urls.size() > 1) t->warn(kFlag, "has several URLs; only " + listen.address() + " is used");
    return listen;
  }
  const std::string problem = "has no URL for " + own.address() + ", which other members dial; ";
  const bool serves_another =
      std::ranges::any_of(advertised, [&](const Url& url) { return serves(listen, url); });
  if (serves_another && own.tcp.is_loopback()) {
    listen = own;  // opens nothing to other machines
  } else if (serves_another && listen.is_ipv6() != own.is_ipv6() && !listen.tcp.is_loopback() &&
             !listen.tcp.is_wildcard()) {
    t->fail(kFlag, problem + "add it, or remove it from the URLs of this member");
  }
  t->warn(kFlag, problem + "listening only on " + listen.address());
  return listen;
}

// Guides for a single node advertise 0.0.0.0, which Linux takes for the loopback address.
std::string dialable(sdk::HostPort address) {
  if (address.is_wildcard()) address.host = "127.0.0.1";
  return address.text();
}

// Escapes the characters that a node_id cannot have.  All members get the same result.
std::string node_id_of(const std::string& name) {
  std::string id;
  for (const char c : name) {
    const auto byte = static_cast<unsigned char>(c);
    const bool is_alphanumeric = std::isalnum(byte) != 0;
    if (id.empty() && !is_alphanumeric) id = "x";
    id += is_alphanumeric || c == '.' || c == '_' || c == '-' ? std::string(1, c)
                                                              : fmt::format("_{:02x}", byte);
  }
  return id;
}

using MemberUrls = std::map<std::string, std::vector<Url>>;  // by name

MemberUrls listed_members(Translation* t) {
  constexpr std::string_view kFlag = "initial-cluster";
  MemberUrls urls;
  for (const std::string& entry : t->list(kFlag)) {
    const size_t equals = entry.find('=');
    if (equals == std::string::npos) t->fail(kFlag, fmt::format("{:?} is not NAME=URL", entry));
    // 'member add' prints no name for another member that has not started.
    if (equals != 0)
      urls[node_id_of(entry.substr(0, equals))].push_back(
          parse_url(kFlag, sdk::trim(entry.substr(equals + 1)), t));
  }
  return urls;
}

// etcd replaces the default list if the member has another name, and does not parse it at a
// restart.
bool ignores_initial_cluster(bool is_restart, Translation* t) {
  constexpr std::string_view kFlag = "initial-cluster";
  if (t->text(kFlag) == "default=http://localhost:2380")
    return t->text("name", "default") != "default";
  // Without this flag, the list has the member's own address.
  if (!is_restart || !t->has("initial-advertise-peer-urls")) return false;
  Translation trial(t->flags());
  listed_members(&trial);
  if (!trial.status().ok()) t->warn(kFlag, "is malformed, but a restart does not need it");
  return !trial.status().ok();
}

// Sets node_id, and returns the name to look for in `listed`.
std::string translate_name(const std::optional<std::string>& stored, const MemberUrls& listed,
                           Translation* t) {
  const std::string given = t->text("name", "default"), name = node_id_of(given);
  if (name != given) t->warn("name", "has characters that kvstore does not allow; using " + name);
  std::string id = node_id_of(stored.value_or(name));
  // If both are listed, this is the directory of another member, and the server must refuse it.
  if (listed.contains(name) && listed.contains(id)) id = name;
  if (id != name)
    t->warn("name", fmt::format("is {}, but the member keeps the name {} from its data directory",
                                name, id));
  t->set("name", "node_id", id);
  return listed.contains(name) ? name : id;
}

// Returns the addresses by name.  This order is equal on all members, as initial_members requires.
std::map<std::string, std::string> initial_cluster(const MemberUrls& urls, bool has_tls,
                                                   bool is_restart, Translation* t) {
  constexpr std::string_view kFlag = "initial-cluster";
  std::map<std::string, std::string> members;
  for (const auto& [name, list] : urls) {
    const Url url = only_peer_url(kFlag, list, t);
    if (url.has_tls != has_tls && !is_restart)
      t->fail(kFlag, fmt::format("the URL of {:?} has another scheme than --listen-peer-urls; use "
                                 "the same for all members",
                                 name));
    members[name] = dialable(url.tcp);
  }
  return members;
}

// ---- Clients

Json api_entry(const char* name, std::string_view flag, std::vector<Url> urls, Json options,
               Translation* t) {
  for (size_t i = 0, given = urls.size(); i < given; ++i) {
    if (urls[i].tcp.is_wildcard())
      urls.push_back({urls[i].has_tls, {wildcards().back(), urls[i].tcp.port}});
  }
  std::map<std::string, bool> seen;  // whether each address has TLS
  for (const Url& url : urls) {
    const auto [first, is_new] = seen.emplace(url.address(), url.has_tls);
    if (first->second != url.has_tls)
      t->fail(flag, url.address() + " is listed with two schemes; give each its own port");
    if (is_new && seen.size() > 1)
      options[url.has_tls ? "other_addresses" : "plain_addresses"].push_back(url.address());
  }
  options["plain"] = !urls[0].has_tls;
  return {
      {"name", name}, {"plugin", "api-grpc"}, {"listen", urls[0].address()}, {"options", options}};
}

// Returns "" if the address to advertise follows from the one to listen on.
std::string advertised_client_address(const Url& listen, Translation* t) {
  constexpr std::string_view kFlag = "advertise-client-urls";
  std::vector<Url> urls = urls_of(kFlag, t);
  if (urls.empty()) return "";
  sort_urls(&urls);
  if (urls.size() > 1)
    t->warn(kFlag, "has several URLs; the member list shows only " + urls[0].address());
  if (urls[0].has_tls != listen.has_tls)
    t->warn(kFlag,
            fmt::format("has another scheme than --listen-client-urls; the member list shows {}",
                        listen.has_tls ? "https" : "http"));
  return urls[0].tcp.port == 0 || urls[0].tcp.is_wildcard() ? "" : urls[0].address();
}

}  // namespace

void translate_peers(const std::optional<std::string>& stored_name, Translation* t) {
  constexpr std::string_view kListen = "listen-peer-urls",
                             kAdvertise = "initial-advertise-peer-urls";
  const bool is_restart = stored_name.has_value();
  const MemberUrls listed =
      ignores_initial_cluster(is_restart, t) ? MemberUrls() : listed_members(t);
  const std::string name = translate_name(stored_name, listed, t);
  const std::vector<Url> listeners = urls_of(kListen, t, "http://localhost:2380"),
                         advertised = urls_of(kAdvertise, t);
  const std::vector<Url>& implied = listed.contains(name) ? listed.at(name) : listeners;
  const Url listen = peer_listener(listeners, advertised.empty() ? implied : advertised, t);
  t->set(kListen, "bind_address", listen.address());
  translate_peer_tls(listen.has_tls, t);

  std::map<std::string, std::string> members =
      initial_cluster(listed, listen.has_tls, is_restart, t);
  std::string own = members.contains(name) ? members[name] : dialable(listen.tcp);
  if (!advertised.empty()) {
    const Url url = only_peer_url(kAdvertise, advertised, t);
    own = dialable(url.tcp);
    if (!is_restart && url.has_tls != listen.has_tls)
      t->fail(kAdvertise, "has another scheme than --listen-peer-urls; use the same for both");
    if (!is_restart && members.contains(name) && members[name] != own)
      t->warn(kAdvertise, "differs from " + members[name] +
                              " in --initial-cluster; both must lead to this member");
  }
  if (!t->has(kListen) && !sdk::parse_host_port(own).value_or(listen.tcp).is_loopback())
    t->warn(kListen, "is missing, so other machines cannot reach this member");
  if (!own.ends_with(":0")) t->set(kAdvertise, "advertise_address", own);

  const std::string state = t->text("initial-cluster-state", "new");
  if (state != "new" && state != "existing")
    t->fail("initial-cluster-state", "must be new or existing");
  if (!is_restart && !members.empty() && !members.contains(name))
    t->fail("initial-cluster", fmt::format("has no member {:?}; add it, or correct --name", name));
  std::vector<std::string> all, others;
  for (const auto& [member, address] : members) {
    all.push_back(fmt::format("{}={}", member, address));
    if (member != name) others.push_back(address);
  }
  if (state == "existing") {
    if (others.empty() && !is_restart)
      t->fail("initial-cluster-state", "is existing, but --initial-cluster has no other member");
    t->set("initial-cluster", "peers", others);
  } else if (others.empty()) {
    t->set("initial-cluster", "bootstrap", true);
  } else {
    t->set("initial-cluster", "initial_members", all);
    if (t->text("initial-cluster-token") != "etcd-cluster")  // etcd's default
      t->copy("initial-cluster-token", "initial_cluster_token");
  }
}

void translate_clients(const Json& options, Json* apis, Translation* t) {
  std::vector<Url> clients = urls_of("listen-client-urls", t, "http://localhost:2379");
  sort_urls(&clients);
  std::ranges::copy(urls_of("listen-client-http-urls", t), std::back_inserter(clients));
  apis->push_back(api_entry("grpc", "listen-client-urls", clients, options, t));
  apis->back()["advertise"] = advertised_client_address(clients[0], t);
  // The plugin warns of the other addresses.
  if (!clients[0].has_tls && !clients[0].tcp.is_loopback())
    t->warn("listen-client-urls", "serves other machines without TLS at " + clients[0].address());

  const std::vector<Url> metrics = urls_of("listen-metrics-urls", t);
  if (!metrics.empty()) {
    Json monitoring = options;
    monitoring.erase("allowed_hosts");
    monitoring.update(Json::parse(kMonitoringOptions));
    apis->push_back(api_entry("metrics", "listen-metrics-urls", metrics, monitoring, t));
  }
  translate_client_tls(
      std::ranges::any_of(clients, &Url::has_tls) || std::ranges::any_of(metrics, &Url::has_tls),
      t);
}

}  // namespace kvstore::host::etcd
