// The properties of an administrative verb.  verb_table.hpp has them for every verb.
#pragma once

#include <cstdint>

#include "base/bytes.hpp"
#include "kv/auth/rules.hpp"

namespace kvstore::node {

struct Verb {
  // The part that has its handler.
  enum class Server : uint8_t {
    kGroup,    // Node, in every keyspace
    kCluster,  // Controller; other keyspaces than `default` refuse the verb
    kRules,    // auth/verbs.cpp, on the access rules
    kLogin,    // the runtime's AuthVerbs
    kMirror,   // the runtime's MirrorVerbs
  };
  // The node that runs the handler.
  enum class Scope : uint8_t {
    kAlways,  // the node that receives it, even after a failure
    kLocal,   // the node that receives it
    kLeader,  // the leader; other nodes forward it
    kPeer,    // any node, but only for other nodes
  };
  enum class Effect : uint8_t {
    kNone,      // it only reads, so a client may repeat it after an unknown outcome
    kRenewal,   // a change that is also safe to repeat
    kChange,    // any other change
    kRevision,  // a change whose response has the `revision` at which the leader applied it
  };
  // When the engine accepts it.  Each value includes the earlier ones.
  enum class Availability : uint8_t {
    kNormal,  // once a new node has caught up
    kEarly,   // at once, because it concerns the node itself
    kStatus,  // also on a removed or a host-only node, and with Access::diagnostic
    kProbe,   // for any caller: see Access::probe
  };
  enum class Caller : uint8_t {
    kCall,  // it needs the kvs_call of a client
    kNull,  // a plugin may also use it for itself, with a NULL call
  };
  // The event of the audit log.
  enum class Audit : uint8_t {
    kSilent,  // recorded only if it is refused
    kRead,
    kWrite,
    kAuth,
    kAdmin,
    kExport,  // kRead, but it reads all keys, so a new reader counts as kAdmin, like a snapshot
  };
  // The arguments that the audit log records.  See runtime/audit/fields.cpp.
  enum class Arguments : uint8_t {
    kOmitted,  // none, because they are megabytes of data
    kCommon,   // the names and numbers that are secret in no verb.  All values below add to them
    kRanges,   // keys and permissions
    kNodes,    // `from`, `to`, `old` and `new`
    kRestore,  // `restore_on`
    kPeerId,   // the cluster id of `peer`
    kPromote,  // `promotion`
    kSecret,   // whether a password is set or removed
  };

  // Unlike an aggregate, it demands every property.
  constexpr Verb(Bytes its_name, Server its_server, Scope its_scope, kv::auth::Need its_need,
                 Effect its_effect, Availability its_availability, Caller its_caller,
                 Audit its_audit, Arguments its_arguments)
      : name(its_name),
        server(its_server),
        scope(its_scope),
        need(its_need),
        effect(its_effect),
        availability(its_availability),
        caller(its_caller),
        audit(its_audit),
        arguments(its_arguments) {}

  // Returns true if it may use a reserve when other requests have filled the queues.
  constexpr bool is_urgent() const {
    return effect == Effect::kRenewal || availability == Availability::kProbe || name == "load.top";
  }

  Bytes name;
  Server server;
  Scope scope;
  kv::auth::Need need;
  Effect effect;
  Availability availability;
  Caller caller;
  Audit audit;
  Arguments arguments;
};

}  // namespace kvstore::node
