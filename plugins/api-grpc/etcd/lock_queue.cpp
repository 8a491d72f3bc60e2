#include "etcd/lock_queue.hpp"

#include <algorithm>
#include <charconv>
#include <exception>
#include <memory>
#include <stdexcept>

#include "etcd/leader_guard.hpp"
#include "etcd/lease.hpp"
#include "etcd/retry.hpp"
#include "rpc/subscription.hpp"

namespace kvstore::grpc::etcd {
namespace {

// A call with the identity of another, but without its client and its deadline.
class UncancellableCall final : private Stream {
 public:
  explicit UncancellableCall(const Call& parent) {
    Metadata metadata = parent.metadata();
    metadata.deadline_ns = net::kNever;
    metadata.requires_leader = false;
    call_ = std::make_shared<Call>(&parent.scheduler(), static_cast<Stream*>(this), metadata);
    call_->set_exempt();
  }
  UncancellableCall(const UncancellableCall&) = delete;
  ~UncancellableCall() { call_->release_memory(); }

  Call& get() const { return *call_; }

 private:
  Input receive(Message*) override { return Input::kEnd; }
  void send(const Message&) override {}
  void send_piece(std::string, std::string, uint64_t) override {}
  const RangeFormat& range_format() const override { throw std::logic_error("no client"); }
  bool can_send() const override { return true; }
  void finish(const Status&) override {}

  std::shared_ptr<Call> call_;
};

std::string lease_in_hex(int64_t lease) {
  char digits[20];
  return std::string(digits, std::to_chars(digits, digits + sizeof digits, lease, 16).ptr);
}

Status session_expired() {
  return {Code::kUnknown, "mutex: session is expired"};
}

// One call in a queue.
//
// Calls with the same lease share a key, for example when a client retries on another node.  A call
// that fails must not release a lock that another has returned.  Each call therefore writes the
// key, and only the last writer may delete it.
class Contender {
 public:
  Contender(Call& call, const std::string& name, int64_t lease) : call_(call), queue_(name) {
    own_.key = queue_.begin + lease_in_hex(lease);
    own_.lease = lease;
  }

  const Ownership& ownership() const { return own_; }
  Task<> join(std::string_view value);
  Task<> wait_for_turn();
  Task<> leave();

 private:
  void find_predecessor(const Reader& reader);
  Task<> check_position();
  Task<> wait_for_deletion();

  Call& call_;
  const QueueRange queue_;
  Ownership own_;
  std::string predecessor_;  // empty: none
  uint64_t checked_revision_ = 0;
};

Task<> Contender::join(std::string_view value) {
  pb::PutRequest request;
  request.set_key(own_.key);
  request.set_value(std::string(value));
  request.set_lease(own_.lease);
  request.set_prev_kv(true);
  pb::PutResponse response;
  // If the client's deadline interrupted the write, leave() would not know what to delete.
  const UncancellableCall writer(call_);
  co_await put(writer.get(), request, &response);
  own_.joined_revision = static_cast<uint64_t>(response.header().revision());
  own_.create_revision = response.has_prev_kv()
                             ? static_cast<uint64_t>(response.prev_kv().create_revision())
                             : own_.joined_revision;
}

void Contender::find_predecessor(const Reader& reader) {
  bool is_queued = false;
  uint64_t nearest = 0;
  predecessor_.clear();
  scan_all(call_, reader, queue_.view(), KVS_OP_KEYS_ONLY, 0, [&](const kvs_item& item) {
    if (sdk::view(item.key) == own_.key) {
      is_queued = item.create_revision == own_.create_revision;
    } else if (nearest < item.create_revision && item.create_revision < own_.create_revision) {
      nearest = item.create_revision;
      predecessor_ = sdk::view(item.key);
    }
  });
  if (!is_queued) throw session_expired();
  checked_revision_ = reader.revision();
}

Task<> Contender::check_position() {
  const auto find = [&](const Reader& reader) { find_predecessor(reader); };
  co_await read(call_, read_options(KVS_READ_LINEARIZABLE), find);
  if (!predecessor_.empty() || checked_revision_ == own_.joined_revision) co_return;
  // Leases that expire together may lose their keys one after another.
  const bool is_alive = co_await is_lease_alive(call_, own_.lease);
  if (!is_alive) throw session_expired();
}

// Returns when the caller's key or its predecessor may have been deleted.
Task<> Contender::wait_for_deletion() {
  LeaderGuard guard(call_);
  SubscriptionSet watches(call_);
  watches.open(0, to_engine_range(own_.key, ""), checked_revision_ + 1, 0);
  watches.open(1, to_engine_range(predecessor_, ""), checked_revision_ + 1, 0);
  while (true) {
    const std::optional<ChangeBatch> batch = co_await watches.poll();
    if (!batch) {
      co_await guard.wait();
    } else if (batch->compacted_revision != 0 ||
               std::ranges::any_of(batch->changes, &Change::is_delete)) {
      co_return;
    }
  }
}

Task<> Contender::wait_for_turn() {
  const auto attempt = [&] { return check_position(); };
  while (true) {
    co_await retry(call_, attempt);
    call_.check_active();
    if (predecessor_.empty()) break;
    co_await wait_for_deletion();
  }
  own_.owned_revision = checked_revision_;
}

Task<> Contender::leave() {
  pb::TxnRequest request;
  pb::Compare* is_last_writer = request.add_compare();
  is_last_writer->set_key(own_.key);
  is_last_writer->set_target(pb::Compare::MOD);
  is_last_writer->set_mod_revision(static_cast<int64_t>(own_.joined_revision));
  pb::RequestOp* deletion = request.add_success();
  if (own_.create_revision != own_.joined_revision) {
    // An earlier call may have returned the lock, so keep the key if it is first.
    pb::TxnRequest* nested = deletion->mutable_request_txn();
    pb::Compare* is_first = nested->add_compare();
    is_first->set_key(queue_.begin);
    is_first->set_range_end(queue_.end);
    is_first->set_target(pb::Compare::CREATE);
    is_first->set_result(pb::Compare::GREATER);
    is_first->set_create_revision(static_cast<int64_t>(own_.create_revision - 1));
    deletion = nested->add_failure();
  }
  deletion->mutable_request_delete_range()->set_key(own_.key);

  pb::TxnResponse response;
  const UncancellableCall writer(call_);
  const auto attempt = [&] { return txn(writer.get(), request, &response); };
  try {
    co_await retry(writer.get(), attempt);
  } catch (const EngineError&) {
    // The key keeps its place until the client calls again or its lease ends.
  }
}

}  // namespace

Status translate_lock_error(const EngineError& error) {
  Status status = translate(error);
  if (status.code == Code::kNotFound) status.code = Code::kUnknown;
  return status;
}

Task<Ownership> acquire(Call& call, const std::string& name, int64_t lease,
                        std::string_view value) {
  call.set_exempt();
  const int64_t id = co_await lease_or_default(call, lease);
  Contender contender(call, name, id);
  co_await contender.join(value);
  std::exception_ptr failure;
  try {
    co_await contender.wait_for_turn();
    co_return contender.ownership();
  } catch (const Status& status) {
    // Without a leader, leave() takes long.
    if (status.code == Code::kUnavailable) call.fail_early(status);
    failure = std::current_exception();
  } catch (...) {
    failure = std::current_exception();
  }
  co_await contender.leave();
  std::rethrow_exception(failure);
}

}  // namespace kvstore::grpc::etcd
