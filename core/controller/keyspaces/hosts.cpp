#include "controller/keyspaces/hosts.hpp"

#include <algorithm>

#include <fmt/format.h>

namespace kvstore::node {

std::vector<Host> hosts_of(const Context& ctx) {
  std::vector<Host> hosts;
  for (const MemberInfo& member : ctx.membership().members()) {
    const raft::Member* role = ctx.raft().configuration().find(member.id);
    hosts.push_back({.id = member.id,
                     .name = member.name,
                     .is_learner = role != nullptr && !role->voter && !role->auto_promote,
                     .runs_empty = ctx.supervisor().runs_empty(member.id)});
  }
  return hosts;
}

bool is_eligible(const Host& host, const Catalog& catalog) {
  return !host.is_learner && !catalog.drained.contains(host.id);
}

size_t count_eligible(const std::vector<Host>& hosts, const Catalog& catalog) {
  return static_cast<size_t>(
      std::ranges::count_if(hosts, [&](const Host& host) { return is_eligible(host, catalog); }));
}

std::string shortage_of(const Keyspace& keyspace, size_t eligible_hosts) {
  const size_t wanted = keyspace.wanted_among(eligible_hosts);
  if (keyspace.staying() == wanted) return "";
  return fmt::format("has only {} of its {} replicas", keyspace.staying(), wanted);
}

}  // namespace kvstore::node
