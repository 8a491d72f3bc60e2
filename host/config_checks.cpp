#include "host/config_checks.hpp"

#include <algorithm>
#include <array>
#include <set>

#include <kvstore/sdk/text/keyspace_name.hpp>

#include <arpa/inet.h>

#include "host/json_check.hpp"
#include "host/key_source.hpp"
#include "host/log_levels.hpp"

namespace kvstore::host {
namespace {

Status check_address(const std::string& pointer, const std::string& text) {
  Result<sdk::HostPort> parsed = parse_address(text);
  return parsed ? Status() : bad(pointer, parsed.status().message());
}

// Clients' addresses are compared as text, so only the canonical form can match.
Status check_client_address(const std::string& pointer, const std::string& text) {
  const int family = text.find('.') != text.npos ? AF_INET : AF_INET6;
  in6_addr parsed{};
  char canonical[INET6_ADDRSTRLEN] = "";
  if (inet_pton(family, text.c_str(), &parsed) == 1)
    inet_ntop(family, &parsed, canonical, sizeof canonical);
  if (text == canonical) return Status();
  return bad(pointer, Json(text).dump() +
                          " is not an IP address in its shortest form; use one such as 10.0.0.17 "
                          "or fd00::17, without a port or a mask");
}

bool is_unix_socket(const std::string& address) {
  return address.starts_with(sdk::kUnixPrefix);
}

Status check_advertised(const std::string& pointer, const std::string& text) {
  if (Status status = check_address(pointer, text); !status.ok()) return status;
  sdk::HostPort address = parse_address(text).value();
  if (address.is_wildcard() || address.port == 0) {
    return bad(pointer,
               '"' + text +
                   "\" is not an address that others can connect to; use a specific host and port");
  }
  return Status();
}

Status check_reachable(const Config& c) {
  if (c.advertise_address.empty() && parse_address(c.bind_address).value().is_wildcard()) {
    return bad("/bind_address", '"' + c.bind_address +
                                    "\" listens on every address; set advertise_address to the one "
                                    "that other nodes should use");
  }
  return Status();
}

Status check_initial_members(const std::vector<std::string>& list) {
  std::set<std::string> names, addresses;
  for (size_t i = 0; i < list.size(); ++i) {
    const std::string pointer = "/initial_members/" + std::to_string(i);
    const size_t equals = list[i].find('=');
    if (equals == 0 || equals == std::string::npos) {
      return bad(pointer, '"' + list[i] +
                              "\" is not NAME=HOST:PORT, e.g. node1=10.0.0.1:7001; the name is the "
                              "node_id of that node");
    }
    if (!names.insert(list[i].substr(0, equals)).second) {
      return bad(pointer,
                 '"' + list[i].substr(0, equals) + "\" is listed twice; remove one of them");
    }
    if (Status s = check_advertised(pointer, list[i].substr(equals + 1)); !s.ok()) return s;
    if (!addresses.insert(list[i].substr(equals + 1)).second)
      return bad(pointer, '"' + list[i] + "\" has the address of another member");
  }
  return Status();
}

Status check_apis(const Config& c) {
  std::set<std::string> names;
  std::set<std::string> listeners{c.bind_address};
  for (size_t i = 0; i < c.apis.size(); ++i) {
    const ApiChoice& api = c.apis[i];
    const std::string pointer = "/apis/" + std::to_string(i);
    const bool is_fixed = is_unix_socket(api.listen) || parse_address(api.listen).value().port != 0;
    if (is_fixed && !listeners.insert(api.listen).second) {
      return bad(pointer + "/listen",
                 '"' + api.listen + "\" is already in use; choose another port");
    }
    if (!sdk::is_keyspace_name(api.keyspace)) {
      return bad(pointer + "/keyspace", '"' + api.keyspace + "\" is not the name of a keyspace: " +
                                            sdk::kKeyspaceNameRule);
    }
    if (!names.insert(api.name).second) {
      return bad(pointer + "/name",
                 "two APIs are named \"" + api.name + "\"; give each a unique name");
    }
  }
  return Status();
}

Status check_raft(const Config& c) {
  if (c.raft.election_timeout_ms < 2 * c.raft.heartbeat_ms) {
    return bad("/raft/election_timeout_ms",
               std::to_string(c.raft.election_timeout_ms) + " is less than two heartbeats of " +
                   std::to_string(c.raft.heartbeat_ms) + " ms; raise it or lower heartbeat_ms");
  }
  if (c.raft.inflight_bytes_max < c.raft.append_message_bytes_max) {
    return bad("/raft/inflight_bytes_max", "is less than append_message_bytes_max; raise it");
  }
  if (c.raft.lane_queue_bytes_max < c.raft.append_message_bytes_max) {
    return bad("/raft/lane_queue_bytes_max", "is less than append_message_bytes_max; raise it");
  }
  return Status();
}

Status check_bootstrap(const Config& c) {
  if (!c.bootstrap || c.initial_members.empty()) return Status();
  return bad("/initial_members",
             "cannot be combined with bootstrap, which creates a single-node cluster; remove one "
             "of them");
}

Status check_zones(const Config& c) {
  if (c.leader_zones.empty() || !c.zone.empty()) return Status();
  return bad("/leader_zones", "is set, but this node has no zone; set zone or --zone");
}

Status check_quota(const Config& c) {
  if (c.limits.quota_bytes == 0 || c.compatibility == "etcd") return Status();
  return bad("/limits/quota_bytes",
             "raises an alarm that only etcd's API can clear; add --compatibility etcd");
}

Status check_memory(const Config& c) {
  if (c.limits.memory_bytes == 0 || c.limits.memory_bytes >= 64 << 20) return Status();
  return bad("/limits/memory_bytes", std::to_string(c.limits.memory_bytes) +
                                         " bytes is less than 64MiB; is the unit missing?");
}

constexpr Constraint kConstraints[] = {{"bind_address", check_reachable},
                                       {"leader_zones", check_zones},
                                       {"initial_members", check_bootstrap},
                                       {"encryption", check_old_key},
                                       {"apis", check_apis},
                                       {"limits", check_quota},
                                       {"limits", check_memory},
                                       {"tls", [](const Config& c) { return check_tls(c.tls); }},
                                       {"raft", check_raft}};

}  // namespace

std::string base_name(const std::string& plugin) {
  std::string name = plugin.substr(plugin.rfind('/') + 1);
  if (name.size() > 3 && name.ends_with(".so")) name.resize(name.size() - 3);
  return name;
}

Status check_each(const Config& c) {
  if (Status s = check_address("/bind_address", c.bind_address); !s.ok()) return s;
  if (!c.advertise_address.empty()) {
    if (Status s = check_advertised("/advertise_address", c.advertise_address); !s.ok()) return s;
  }
  if (!c.metrics_address.empty()) {
    if (Status s = check_address("/metrics_address", c.metrics_address); !s.ok()) return s;
  }
  for (size_t i = 0; i < c.peers.size(); ++i) {
    if (Status s = check_advertised("/peers/" + std::to_string(i), c.peers[i]); !s.ok()) return s;
  }
  if (Status s = check_initial_members(c.initial_members); !s.ok()) return s;
  for (size_t i = 0; i < c.apis.size(); ++i) {
    const std::string pointer = "/apis/" + std::to_string(i);
    if (!is_unix_socket(c.apis[i].listen)) {
      if (Status s = check_address(pointer + "/listen", c.apis[i].listen); !s.ok()) return s;
    }
    if (c.apis[i].advertise.empty()) continue;
    if (Status s = check_advertised(pointer + "/advertise", c.apis[i].advertise); !s.ok()) return s;
  }
  if (Status s = check_key_sources(c.encryption); !s.ok()) return s;
  for (size_t i = 0; i < c.load.limits.size(); ++i) {
    const std::string pointer = "/load/limits/" + std::to_string(i) + "/address";
    if (Status s = check_client_address(pointer, c.load.limits[i].address); !s.ok()) return s;
  }
  Result<LogLevels> levels = parse_log_levels(c.log_level);
  return levels ? Status() : bad("/log_level", levels.status().message());
}

std::span<const Constraint> constraints() {
  return kConstraints;
}

bool is_monitoring(const std::string& options_json) {
  return Json::parse(options_json).value("monitoring_only", Json()) == true;
}

// The key is cleared, so that the output of --print-config does not add the API again.
void add_metrics_api(Config* c) {
  if (c->metrics_address.empty()) return;
  c->apis.push_back({"metrics", "api-grpc", std::exchange(c->metrics_address, ""), "",
                     std::string(kMonitoringOptions)});
}

void fill_names(Config* c) {
  for (ApiChoice& api : c->apis) {
    if (api.name.empty()) api.name = base_name(api.plugin);
  }
}

void warn_of_unused_limits(Config* c) {
  constexpr std::array kSelectors{&RateLimitConfig::user, &RateLimitConfig::role,
                                  &RateLimitConfig::address, &RateLimitConfig::keyspace};
  const auto& limits = c->load.limits;
  const auto pointer = [&](auto at) {
    return "/load/limits/" + std::to_string(at - limits.begin());
  };
  for (auto limit = limits.begin(); limit != limits.end(); ++limit) {
    const auto first = std::find_if(limits.begin(), limit, [&](const RateLimitConfig& earlier) {
      return std::ranges::all_of(kSelectors, [&](auto field) {
        return (earlier.*field).empty() || earlier.*field == (*limit).*field;
      });
    });
    if (first != limit) {
      c->warnings.push_back(pointer(limit) + " never applies, because " + pointer(first) +
                            " matches its clients first");
    } else if (std::ranges::any_of(kSelectors,
                                   [&](auto field) { return (*limit).*field == "*"; })) {
      c->warnings.push_back(pointer(limit) +
                            ": \"*\" is not a wildcard; omit the field to match everyone");
    }
  }
}

}  // namespace kvstore::host
