// The administrative verbs, one row each.  verb.hpp explains the columns, and CONTRIBUTING.md how
// to add a verb.  core/abi/VERBS.md describes them, except some that only nodes send.
#pragma once

#include <algorithm>

#include "node/verb.hpp"

namespace kvstore::node {
namespace verb_table {

using enum Verb::Server;
using enum Verb::Scope;
using enum kv::auth::Need;
using enum Verb::Effect;
using enum Verb::Availability;
using enum Verb::Caller;
using enum Verb::Audit;
using enum Verb::Arguments;

// clang-format off
inline constexpr Verb kRows[] = {
// The state of a node and its group
{"health",              kGroup,   kAlways, kNothing,  kNone,     kProbe,  kNull, kSilent, kCommon},
{"cluster.status",      kGroup,   kLocal,  kUser,     kNone,     kStatus, kNull, kRead,   kCommon},
{"cluster.members",     kGroup,   kLeader, kRoot,     kNone,     kNormal, kCall, kRead,   kCommon},
{"cluster.health",      kGroup,   kPeer,   kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"event.list",          kGroup,   kLocal,  kUser,     kNone,     kEarly,  kCall, kRead,   kCommon},
{"stats.put",           kGroup,   kLocal,  kRoot,     kChange,   kNormal, kNull, kSilent, kCommon},
{"stats.get",           kGroup,   kLocal,  kUser,     kNone,     kEarly,  kCall, kRead,   kCommon},
{"stats.own",           kGroup,   kPeer,   kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"load.top",            kGroup,   kLeader, kMaintain, kNone,     kNormal, kCall, kRead,   kCommon},
{"load.own",            kGroup,   kPeer,   kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
// Maintenance
{"cluster.transfer",    kGroup,   kLeader, kMaintain, kChange,   kNormal, kCall, kAdmin,  kCommon},
{"admin.snapshot",      kGroup,   kLocal,  kMaintain, kChange,   kNormal, kCall, kAdmin,  kCommon},
{"admin.compact",       kGroup,   kLeader, kMaintain, kRevision, kNormal, kCall, kAdmin,  kCommon},
{"admin.bump-revision", kGroup,   kLeader, kMaintain, kRevision, kNormal, kCall, kAdmin,  kCommon},
{"admin.raise-level",   kGroup,   kLeader, kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"admin.hash",          kGroup,   kLeader, kMaintain, kNone,     kNormal, kCall, kAdmin,  kCommon},
{"admin.hash_at",       kGroup,   kPeer,   kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"verify.hash",         kGroup,   kPeer,   kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"verify.result",       kGroup,   kPeer,   kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"mend.report",         kGroup,   kPeer,   kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"mend.read",           kGroup,   kPeer,   kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"alarm.raise",         kGroup,   kLeader, kMaintain, kChange,   kNormal, kCall, kAdmin,  kCommon},
{"alarm.clear",         kGroup,   kLeader, kMaintain, kChange,   kNormal, kCall, kAdmin,  kCommon},
// Leases.  The handlers also check the owner of the lease, or the key.
{"lease.grant",         kGroup,   kLeader, kUser,     kRevision, kNormal, kCall, kWrite,  kCommon},
{"lease.revoke",        kGroup,   kLeader, kUser,     kRevision, kNormal, kCall, kWrite,  kCommon},
{"lease.keepalive",     kGroup,   kLeader, kUser,     kRenewal,  kNormal, kCall, kWrite,  kCommon},
{"lease.list",          kGroup,   kLeader, kUser,     kNone,     kNormal, kCall, kRead,   kCommon},
{"lease.get",           kGroup,   kLeader, kUser,     kNone,     kNormal, kCall, kRead,   kCommon},
{"ttl.get",             kGroup,   kLeader, kUser,     kNone,     kNormal, kCall, kRead,   kCommon},
// Namespaces
{"namespace.put",       kGroup,   kLeader, kRoot,     kChange,   kNormal, kCall, kAdmin,  kRanges},
{"namespace.get",       kGroup,   kLeader, kRoot,     kNone,     kNormal, kCall, kRead,   kRanges},
{"namespace.list",      kGroup,   kLeader, kBackup,   kNone,     kNormal, kCall, kRead,   kRanges},
{"namespace.delete",    kGroup,   kLeader, kRoot,     kChange,   kNormal, kCall, kAdmin,  kRanges},
// Members and keyspaces
{"cluster.add",         kCluster, kLeader, kMembers,  kChange,   kNormal, kCall, kAdmin,  kCommon},
{"cluster.remove",      kCluster, kLeader, kMembers,  kChange,   kNormal, kCall, kAdmin,  kCommon},
{"cluster.moved",       kCluster, kLeader, kMembers,  kChange,   kNormal, kCall, kAdmin,  kCommon},
{"cluster.replace",     kCluster, kLeader, kMembers,  kChange,   kNormal, kCall, kAdmin,  kNodes},
{"cluster.drain",       kCluster, kLeader, kMembers,  kChange,   kNormal, kCall, kAdmin,  kCommon},
{"cluster.rebuild",     kCluster, kLeader, kMembers,  kChange,   kNormal, kCall, kAdmin,  kCommon},
{"cluster.recover",     kCluster, kLocal,  kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"cluster.refound",     kCluster, kPeer,   kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"cluster.position",    kCluster, kPeer,   kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"keyspace.create",     kCluster, kLeader, kRoot,     kChange,   kNormal, kCall, kAdmin,  kRestore},
{"keyspace.update",     kCluster, kLeader, kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"keyspace.delete",     kCluster, kLeader, kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"keyspace.recover",    kCluster, kLeader, kRoot,     kChange,   kNormal, kCall, kAdmin,  kNodes},
{"keyspace.move",       kCluster, kLeader, kMembers,  kChange,   kNormal, kCall, kAdmin,  kNodes},
{"keyspace.rebalance",  kCluster, kLeader, kMembers,  kChange,   kNormal, kCall, kAdmin,  kCommon},
{"keyspace.list",       kCluster, kLeader, kUser,     kNone,     kNormal, kCall, kRead,   kCommon},
{"keyspace.get",        kCluster, kLeader, kUser,     kNone,     kNormal, kCall, kRead,   kCommon},
{"keyspace.follow",     kCluster, kLeader, kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"keyspace.removed",    kCluster, kLeader, kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"keyspace.local",      kCluster, kPeer,   kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
// Access control.  With kUser, check_verb() also checks whose record or range it concerns.
{"auth.login",          kLogin,   kLocal,  kNothing,  kNone,     kNormal, kCall, kAuth,   kCommon},
{"auth.ticket",         kGroup,   kLocal,  kBackup,   kNone,     kNormal, kCall, kAuth,   kCommon},
{"auth.sessions",       kGroup,   kPeer,   kRoot,     kChange,   kNormal, kCall, kAuth,   kCommon},
{"auth.status",         kRules,   kLocal,  kUser,     kNone,     kNormal, kNull, kRead,   kCommon},
{"auth.check",          kRules,   kLocal,  kUser,     kNone,     kNormal, kCall, kSilent, kCommon},
{"auth.set",            kRules,   kLocal,  kRoot,     kChange,   kNormal, kCall, kAuth,   kCommon},
{"auth.unify",          kRules,   kLocal,  kRoot,     kChange,   kNormal, kCall, kAuth,   kCommon},
{"auth.logout",         kRules,   kLocal,  kUser,     kChange,   kNormal, kCall, kAuth,   kCommon},
{"auth.user.put",       kRules,   kLocal,  kUser,     kChange,   kNormal, kCall, kAuth,   kSecret},
{"auth.user.get",       kRules,   kLocal,  kUser,     kNone,     kNormal, kCall, kRead,   kCommon},
{"auth.user.list",      kRules,   kLocal,  kRoot,     kNone,     kNormal, kCall, kRead,   kCommon},
{"auth.user.delete",    kRules,   kLocal,  kRoot,     kChange,   kNormal, kCall, kAuth,   kCommon},
{"auth.user.grant",     kRules,   kLocal,  kRoot,     kChange,   kNormal, kCall, kAuth,   kCommon},
{"auth.user.revoke",    kRules,   kLocal,  kRoot,     kChange,   kNormal, kCall, kAuth,   kCommon},
{"auth.role.put",       kRules,   kLocal,  kRoot,     kChange,   kNormal, kCall, kAuth,   kRanges},
{"auth.role.get",       kRules,   kLocal,  kUser,     kNone,     kNormal, kCall, kRead,   kRanges},
{"auth.role.list",      kRules,   kLocal,  kRoot,     kNone,     kNormal, kCall, kRead,   kRanges},
{"auth.role.delete",    kRules,   kLocal,  kRoot,     kChange,   kNormal, kCall, kAuth,   kRanges},
{"auth.role.grant",     kRules,   kLocal,  kUser,     kChange,   kNormal, kCall, kAuth,   kRanges},
{"auth.role.revoke",    kRules,   kLocal,  kUser,     kChange,   kNormal, kCall, kAuth,   kRanges},
{"auth.key.create",     kRules,   kLocal,  kUser,     kChange,   kNormal, kCall, kAuth,   kCommon},
{"auth.key.list",       kRules,   kLocal,  kUser,     kNone,     kNormal, kCall, kRead,   kCommon},
{"auth.key.delete",     kRules,   kLocal,  kUser,     kChange,   kNormal, kCall, kAuth,   kCommon},
// Standbys.  A mirror sends the silent verbs all the time.
{"mirror.status",       kMirror,  kLocal,  kUser,     kNone,     kNormal, kCall, kRead,   kCommon},
{"mirror.feed",         kMirror,  kLocal,  kBackup,   kNone,     kNormal, kCall, kExport, kCommon},
{"mirror.value",        kMirror,  kLocal,  kBackup,   kNone,     kNormal, kCall, kExport, kCommon},
{"mirror.digest",       kMirror,  kLocal,  kBackup,   kNone,     kNormal, kCall, kExport, kCommon},
{"mirror.upload",       kMirror,  kLocal,  kRoot,     kChange,   kNormal, kCall, kSilent, kOmitted},
{"mirror.follow",       kMirror,  kLocal,  kRoot,     kChange,   kNormal, kCall, kAdmin,  kPeerId},
{"mirror.install",      kMirror,  kLocal,  kRoot,     kChange,   kNormal, kCall, kAdmin,  kCommon},
{"mirror.apply",        kMirror,  kLocal,  kRoot,     kChange,   kNormal, kCall, kWrite,  kOmitted},
{"mirror.report",       kMirror,  kLocal,  kRoot,     kChange,   kNormal, kCall, kSilent, kCommon},
{"mirror.demote",       kMirror,  kLocal,  kRoot,     kChange,   kNormal, kCall, kAdmin,  kPeerId},
{"mirror.promote",      kMirror,  kLocal,  kRoot,     kChange,   kNormal, kCall, kAdmin,  kPromote},
};
// clang-format on

// Any other name is refused as unknown, but only to root.
inline constexpr Verb kUnknown{"", kGroup, kLocal, kRoot, kChange, kNormal, kCall, kAdmin, kCommon};

}  // namespace verb_table

// Returns a row with an empty name if there is no such verb.
constexpr const Verb& verb_named(Bytes name) {
  for (const Verb& verb : verb_table::kRows) {
    if (verb.name == name) return verb;
  }
  return verb_table::kUnknown;
}

// Returns true if `handlers` has exactly one element with the `name` of each verb of this server,
// and no other.  Each server asserts it, so that a row without a handler does not compile.
template <typename Handler, size_t kCount>
consteval bool handles_all_verbs(Verb::Server server, const Handler (&handlers)[kCount]) {
  const auto is_handled = [&](const Verb& verb) {
    return std::ranges::count(handlers, verb.name, &Handler::name) == (verb.server == server);
  };
  return std::ranges::all_of(verb_table::kRows, is_handled) &&
         std::ranges::count(verb_table::kRows, server, &Verb::server) == kCount;
}

}  // namespace kvstore::node
