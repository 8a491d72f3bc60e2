// The kvstore C++ client: blocking calls over HTTP or HTTPS, with failover between servers.  See
// <kvstore/client/async.hpp> for non-blocking calls.
//
// A Client keeps one persistent connection per server.  ClientOptions::timeout limits each call.  A
// Client is not thread-safe, so use one per thread.  Clients share no state.
//
// Failover and retries:
// - A call starts with the server that responded last, then tries the others in order.  It follows
//   redirects to the leader, and to the nodes that host ClientOptions::keyspace.
// - Reads are retried on the next server after any failure.
// - Key writes (put, del, txn, batch, delete_range) are retried in the same way.  They carry a
//   request id, so the cluster executes them only once even if a response is lost.
// - The cluster remembers an id for a day, or until 100,000 newer ids have arrived.  A later retry
//   is not executed and fails with kUnknownOutcome, code "request_too_old".
// - Other writes, and writes without an id (see ClientOptions::request_ids), are retried only if
//   they are known to have had no effect: either connecting failed, or the response is retryable
//   and has committed "no".  If the response is lost, they fail with kUnknownOutcome.
//
// All servers must belong to one cluster: ClientOptions::cluster, or else the first cluster that
// responds.  Servers in other clusters execute nothing and are skipped.  If only such servers are
// reachable, the call fails with kUnreachable, code "wrong_cluster", and the message names both
// clusters.  Only a planned switch changes the cluster, and a standby does not stand in for its
// primary: see "Two sites" in bindings/BEHAVIOR.md.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include <kvstore/client/background.hpp>
#include <kvstore/client/history.hpp>
#include <kvstore/client/keyspace.hpp>
#include <kvstore/client/limits.hpp>
#include <kvstore/client/lock.hpp>
#include <kvstore/client/result.hpp>
#include <kvstore/client/txn.hpp>
#include <kvstore/client/types.hpp>
#include <kvstore/client/watch.hpp>

namespace kvstore::client {

struct SharedState;

class Client {
 public:
  // Validates the options and creates a client.  Does not connect.  Errors: kInvalidArgument.
  static Result<Client> create(const ClientOptions& options);

  Client(Client&&) noexcept;
  Client& operator=(Client&&) noexcept;
  ~Client();

  // Applies `limits` to all subsequent calls, replacing any earlier limits.  Pass {} to clear them.
  void limit_calls(CallLimits limits);

  // Stores `value` under `key`.  A key may contain any bytes.  Its length must be between 1 and the
  // server's limit (4096 by default).
  //
  // Pass `request` to retry a write from a later call or another process; Error::request holds the
  // value to pass.  If it is empty, a random id is used unless ClientOptions::request_ids is false.
  // Reusing an id with a different key, value or condition fails with kRefused, code
  // "idempotency_mismatch".
  Result<PutResult> put(std::string_view key, const ValueSource& value,
                        const Condition& condition = {}, const Lifetime& lifetime = {},
                        const RequestId& request = {});
  Result<PutResult> put(std::string_view key, std::string_view value,
                        const Condition& condition = {}, const Lifetime& lifetime = {},
                        const RequestId& request = {});

  // Reads `key`, and writes the result of `change` if the key is still the same.  Otherwise it
  // waits for a random time and starts again, so `change` may run several times.  The key keeps its
  // lease, or its TTL, which starts again.  Returns kConditionFailed if conflicts outlast the
  // timeout.
  Result<PutResult> update(std::string_view key, const UpdateFunction& change);

  // Returns the key's value and revision numbers, or kNotFound if the key does not exist.
  Result<GetResult> get(std::string_view key, const ReadOptions& options = {});
  // Streams only the value to `sink`, using bounded memory.  Progress restarts the timeout.
  Result<GetResult> get(std::string_view key, const ReadOptions& options, const ValueSink& sink);

  // Deletes `key`.  A missing key is not an error; `deleted` is 0 in that case.
  Result<DeleteResult> del(std::string_view key, const Condition& condition = {},
                           const RequestId& request = {});

  // Delivers the keys of one revision in byte order, page by page.
  Result<ListResult> list(const ListOptions& options, const ItemSink& sink);
  // Like list(), but in a single response, and always with large values.  Once
  // an item has been delivered, a lost connection is not retried and results in kUnreachable.
  Result<ListResult> stream(const ListOptions& options, const ItemSink& sink);
  // Returns up to 1,000 items of `range`, without large values.  `cursor` is that of the previous
  // page, and keeps its revision.
  Result<ListPage> list_page(const KeyRange& range, const ReadOptions& read = {},
                             const std::string& cursor = {});
  // Returns the number of keys in `range`, in ListResult::count.
  Result<ListResult> count(const KeyRange& range, const ReadOptions& read = {});

  // Delivers the past changes of `range` with their time and user, newest first, until the sink
  // returns false.  For a single key, the last one may be older than the compaction.
  Result<HistoryResult> history(const KeyRange& range, const HistoryOptions& options,
                                const ChangeSink& sink);

  // Delivers every change from a given revision, exactly once and in order.  Blocks until the sink
  // returns false.  If the connection ends, the watch resumes at the same point on any server.  The
  // deadline set by limit_calls() does not apply.
  //
  // Errors:
  // - kCancelled if the token set by limit_calls() is cancelled.
  // - kRefused, code "compacted", if the required history has been compacted.
  // - kUnreachable if no server is available for options.reconnect_timeout, if that is set.
  Result<WatchEnd> watch(const WatchOptions& options, const ChangeSink& sink);
  // Creates a lease that keys can be attached to.  `id` must be in 1..2^63-1, or 0 to let the
  // server choose.  Returns kConditionFailed if the id is in use.
  Result<Lease> grant_lease(std::chrono::milliseconds ttl, uint64_t id = 0);
  // The next three calls return kNotFound, code "lease_not_found", if the lease does not exist.
  Result<Lease> keep_alive(uint64_t id);
  Result<Lease> get_lease(uint64_t id, std::string_view after_key = {});
  // Revokes the lease and deletes its keys, up to 10,000 or 8 MiB per revision.
  Result<RevokeResult> revoke_lease(uint64_t id);
  // Like revoke_lease(), but also repeats a request without a response.  Use it only if the server
  // chose the id, because a late copy would revoke a later lease with that id.
  Result<RevokeResult> release_lease(uint64_t id);
  Result<LeaseList> list_leases();

  // Joins the queue of the lock `name` and blocks until `lease` holds the lock.  An election is the
  // same queue, with the candidate's name or address as `value`.  A second call with the same lease
  // keeps the position and replaces the value.  `on_wait` gets each contender that is waited for.
  //
  // Another thread must renew the lease, also during this call.  To release the lock, or to leave
  // the queue after an error, revoke the lease.  Only the token of limit_calls() interrupts the
  // wait.  Returns kNotFound, code "lease_not_found", if the lease has ended when its turn comes.
  Result<LockContender> lock(const std::string& name, uint64_t lease, std::string_view value = {},
                             const std::function<void(const LockContender&)>& on_wait = {});
  // Like lock(), but returns kConditionFailed, code "locked", and leaves the queue if it is taken.
  // After any other error, revoke the lease.
  Result<LockContender> try_lock(const std::string& name, uint64_t lease,
                                 std::string_view value = {});
  // Replaces the value of a held lock.  Returns kNotFound, code "lease_not_found", if it is lost.
  Result<PutResult> proclaim(const LockContender& holder, std::string_view value);
  // Returns the holder of a lock, which is also the leader of an election.
  Result<LockState> lock_holder(const std::string& name);

  // See <kvstore/client/background.hpp>.  limit_calls() applies only until these three return.
  // As for lock(), only its token ends the wait for another holder.
  Result<HeldLease> hold_lease(std::chrono::milliseconds ttl);
  Result<HeldLock> hold_lock(const std::string& name, const LockOptions& options = {});
  Result<View> view(const std::string& prefix);

  // Runs a transaction atomically.  A failed comparison is not an error: `succeeded` is false and
  // the results come from else_ops.
  //
  // `request` works as in put().  A read-only transaction sends no id.  A replayed response
  // (info.replayed) may omit the values if the results exceed 4 KiB.
  Result<TxnResult> txn(const Txn& txn, const RequestId& request = {});
  // Like txn(), but takes the JSON body of POST /txn.  The server validates it.
  Result<TxnResult> txn_json(std::string_view document, const RequestId& request = {});

  // Runs independent operations.  Each has its own result, which may hold an error.  The batch is
  // not atomic, but operations on the same key take effect in order.
  //
  // `request` works as in put().  With a request id, only the operations that failed temporarily
  // are retried.  Those still failing at the timeout report kNoLeader or kUnknownOutcome.
  Result<BatchResult> batch(const std::vector<Operation>& operations,
                            const RequestId& request = {});

  // Deletes a range in chunks of up to 10,000 keys.  Each chunk is atomic and has its own request
  // id and timeout.  After an error, deleted keys stay deleted, and a retry deletes the rest.
  Result<DeleteRangeResult> delete_range(const KeyRange& range,
                                         const DeleteRangeOptions& options = {});

  // Discards the history before `revision`, which must be at least 1.
  Result<CompactResult> compact(uint64_t revision);
  // Raises the store's revision to `revision` and discards all history.  Fails if it is higher.
  Result<CompactResult> bump_revision(uint64_t revision);

  // Streams a point-in-time snapshot of one node's state to `sink`, using bounded memory.
  // "kvstore-client snapshot restore" can create a new cluster from the resulting file.  The
  // snapshot includes at least the revision in the returned ResponseInfo.
  //
  // After a failover, the sink is called with offset 0 again and must start a new file.  A
  // truncated download fails with kUnreachable, code "connection_lost".  This call does not verify
  // the file's checksums.
  Result<ResponseInfo> save_snapshot(const ReadOptions& options, const ValueSink& sink);

  // Makes the contacted node's state durable and compacts its log.  Safe to retry.
  Result<TakenSnapshot> take_snapshot();

  // `with_health` also asks each member for its failed checks, which `json` then has.
  Result<ClusterStatus> status(bool with_health = false);

  // Adds a node, or updates a member's address and role.  Waits for the node until the timeout.
  Result<AddResult> add_member(const std::string& name, const std::string& address, bool learner);

  // Like add_member(), for a node that hosts only other keyspaces than "default".
  Result<AddResult> add_host(const std::string& name, const std::string& address);

  // Promotes a learner to a voter as soon as it has caught up.  Has no effect on a voter.  Returns
  // kNotFound if there is no such member.
  Result<AddResult> promote_member(const std::string& name);

  // Removes a member, or returns kNotFound.  `force` skips the check that protects the quorum.
  Result<ResponseInfo> remove_member(const std::string& name, bool force);

  // Transfers leadership to `name` and waits until it is the leader.
  Result<ResponseInfo> transfer_leader(const std::string& name);

  // The next nine need a client of the keyspace "default".  If a named keyspace does not exist,
  // they return kNotFound.  For all other calls that is kRefused, so that it cannot be mistaken for
  // a missing key.  The code is "keyspace_not_found" in both cases.
  //
  // Waits for the new keyspace for half of the timeout.  Returns kConditionFailed if it exists.
  Result<Keyspace> create_keyspace(const NewKeyspace& keyspace);
  Result<Moves> update_keyspace(const std::string& name, const KeyspaceSettings& settings);
  Result<Keyspace> get_keyspace(const std::string& name);
  Result<KeyspaceList> list_keyspaces();
  // Deletes a keyspace with all its data, on all nodes.
  Result<ResponseInfo> delete_keyspace(const std::string& name);
  // The same, but returns the code "not_empty" if it has keys or no leader.
  Result<ResponseInfo> delete_empty_keyspace(const std::string& name);
  // If `to` is empty, the cluster chooses a node.  If it is `from`, the replica is built again.
  Result<Moves> move_replica(const std::string& keyspace, const std::string& from,
                             const std::string& to = {});
  // Starts to recover a keyspace that has lost its quorum.  It gets a new cluster id, and loses its
  // history and the writes that reached no surviving replica.
  Result<Recovery> recover_keyspace(const std::string& name, const RecoveryOptions& options = {});
  // Replaces a member with the empty node that runs under its name.  Once that has joined,
  // move_replica() builds its replicas of other keyspaces than "default" again.
  Result<Rebuild> rebuild_member(const std::string& name, const RebuildOptions& options = {});
  // Starts to recover a cluster whose keyspace "default" has lost its quorum for good.  It gets a
  // new id, so only a new Client can reach it afterwards.
  Result<ClusterRecovery> recover_cluster(const ClusterRecoveryOptions& options);
  // Evens out the replicas and the leaders of the nodes.
  Result<Moves> rebalance();
  // Moves all replicas off a node, which then gets no new ones.  `undo` only ends the latter.
  Result<Moves> drain_member(const std::string& name, bool undo = false);
  // Moves all replicas of a node, which need not be a member any more, as move_replica() does.
  Result<Moves> replace_member(const std::string& from, const std::string& to);

  // Raises a held feature level, which cannot be undone.  Returns a JSON document with
  // "feature_level" and "previous".  Fails unless all members are connected and upgraded.
  Result<std::string> raise_feature_level();

  // Returns the sources of the cluster's load as JSON.  `sort` is "time", "calls" or "bytes".
  Result<std::string> top_json(const std::string& sort = "bytes");

  // Returns the health of the first server that responds.  An unhealthy server is not an error.
  Result<Health> health();

  // Returns the metrics of the first server that responds, in the Prometheus text format.
  Result<std::string> metrics();

  // Returns ClientOptions::token, or the token of the current session.  Logs in if necessary.  The
  // text is empty if the client has neither a token nor a password.
  Result<Token> token();

  // Manages users, roles and service keys.  Sends a request to /api/v1/auth + `path`, such as
  // ("PUT", "/users/app", R"({"roles":["app"]})"), and returns the response's JSON document.
  // `path` must be percent-encoded.  Methods other than GET are writes without a request id.
  Result<std::string> auth_json(const std::string& method, const std::string& path,
                                std::string_view document = {});
  // The same for /api/v1/namespaces + `path`, such as ("PUT", "/app%2F", R"({"keys_max":9})").
  Result<std::string> namespaces_json(const std::string& method, const std::string& path,
                                      std::string_view document = {});
  // The protocol of a mirror.  Posts `document` to /api/v1/mirror/`verb`, or gets /api/v1/mirror if
  // `verb` is empty.  Returns the response unchecked.  All verbs are safe to repeat, and are
  // retried.
  Result<std::string> mirror_json(const std::string& verb, std::string_view document = {});

 private:
  Result<ListPage> read_page(std::string query, const std::string& cursor);
  // Reads a value that was too large for its page or stream.
  Result<bool> fetch_value(Item* item, uint64_t revision);
  Result<AddResult> admit(std::string_view document);
  Result<CompactResult> discard_history(const char* path, uint64_t revision);
  Result<std::string> request_json(const std::string& method, const std::string& target,
                                   std::string_view document);

  friend class AsyncClient;
  friend class HeldLease;
  class Impl;
  // `shared` is common to the clients of a pool.
  static Result<Client> create(const ClientOptions& options, const SharedState& shared);
  explicit Client(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvstore::client
