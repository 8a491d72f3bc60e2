// Leases and locks that renew themselves.
#include <condition_variable>
#include <mutex>
#include <thread>

#include "client_impl.hpp"
#include "lock_rules.hpp"

namespace kvstore::client {
namespace {

// How long a caller that has given up waits for its revocation.
constexpr std::chrono::seconds kLinger{1};
// A larger revocation may take several revisions.
constexpr uint64_t kOneRevisionKeysMax = 1000;

}  // namespace

class HeldLease::Keeper {
 public:
  Keeper(Client client, const Lease& lease, Deadline sent)
      : client_(std::move(client)), lease_(lease), renewed_(sent), renewer_([this] { renew(); }) {}
  ~Keeper() {
    if (renewer_.joinable()) static_cast<void>(release());
    if (follower_.joinable()) follower_.join();
  }

  uint64_t id() const { return lease_.id; }

  std::optional<Error> wait_lost(std::chrono::milliseconds timeout) {
    const Deadline until = deadline_after(timeout);
    std::unique_lock lock(mutex_);
    while (check_held() && Clock::now() < until)
      changed_.wait_until(lock, std::min(until, trusted_until()));
    return reason_;
  }

  Result<bool> release(std::optional<Deadline> deadline = {}) {
    const std::lock_guard releasing(release_mutex_);
    if (renewer_.joinable()) {
      was_held_ = end({ErrorKind::kCancelled, "cancelled", "the lease was released"});
      renewer_.join();
    }
    if (is_revoked_) return was_held_;
    client_.limit_calls({deadline, {}});
    const auto revoked = client_.release_lease(id());
    may_have_revoked_ = may_have_revoked_ || client_.impl_->caller().was_repeated();
    if (!revoked && revoked.error().kind != ErrorKind::kNotFound) return revoked.error();
    is_revoked_ = true;
    was_held_ = was_held_ && (revoked ? had_key(*revoked) : may_have_revoked_);
    return was_held_;
  }

  // Ends the lease when the key of `holder` leaves the queue.
  void follow(Client own_client, const LockContender& holder) {
    holder_ = holder;
    follower_ = std::thread([this, holder, client = std::move(own_client)]() mutable {
      const CallLimits limits{{}, ended_};
      client.limit_calls(limits);
      const auto removed = outlast(limits, [&] { return await_removal(client, holder); });
      if (!end(removed ? lock_lost(holder) : removed.error()) || !removed) return;
      // Otherwise a put with the lease would bring the key back to the head of the queue.
      client.limit_calls({});
      static_cast<void>(client.release_lease(id()));
    });
  }

 private:
  // The last tenth of the TTL allows for clock drift, and for the holder to stop.
  Deadline trusted_until() const { return renewed_ + lease_.ttl * 9 / 10; }

  // The watch may not have reported the loss of the lock's key yet.
  bool had_key(const RevokeResult& revoked) {
    if (!holder_ || revoked.deleted > kOneRevisionKeysMax) return true;
    if (revoked.deleted == 0) return false;
    const auto page =
        client_.list_page(KeyRange::of_key(holder_->key), pinned_at(revoked.info.revision - 1));
    return !page || (!page->items.empty() && is_own(*holder_, page->items.front()));
  }

  // Requires mutex_.
  bool check_held() {
    if (!reason_ && Clock::now() >= trusted_until())
      reason_ = Error{ErrorKind::kUnreachable, "timeout", "the lease was not renewed in time"};
    return !reason_;
  }

  // Returns true if it was held until now.
  bool end(Error reason) {
    const std::lock_guard lock(mutex_);
    const bool was_held = check_held();
    if (was_held) reason_ = std::move(reason);
    ended_.cancel();
    changed_.notify_all();
    return was_held;
  }

  void renew() {
    using std::chrono::ceil;
    while (!wait_lost(ceil<std::chrono::milliseconds>(renewed_ + lease_.ttl / 3 - Clock::now()))) {
      const CallLimits limits{trusted_until(), ended_};
      client_.limit_calls(limits);
      const auto renewed = outlast(limits, [&] { return client_.keep_alive(id()); });
      if (!renewed) end(renewed.error());
      const std::lock_guard lock(mutex_);
      if (check_held()) renewed_ = client_.impl_->caller().last_sent();
    }
    ended_.cancel();
  }

  Client client_;  // for renewer_, and then for release()
  const Lease lease_;
  const CancelToken ended_;

  std::mutex mutex_;
  std::condition_variable changed_;
  Deadline renewed_;             // when the last successful request was sent
  std::optional<Error> reason_;  // set once it has ended

  std::mutex release_mutex_;
  std::optional<LockContender> holder_;  // of a lock
  bool was_held_ = false, is_revoked_ = false;
  bool may_have_revoked_ = false;  // by an attempt without a response
  std::thread renewer_, follower_;
};

void HeldLease::Deleter::operator()(Keeper* keeper) const {
  delete keeper;
}

uint64_t HeldLease::id() const {
  return keeper_->id();
}

bool HeldLease::is_held() const {
  return !keeper_->wait_lost({});
}

std::optional<Error> HeldLease::wait_lost(std::chrono::milliseconds timeout) const {
  return keeper_->wait_lost(timeout);
}

Result<bool> HeldLease::release() {
  return keeper_->release();
}

Result<HeldLease> Client::hold_lease(std::chrono::milliseconds ttl) {
  Client client(impl_->for_background());
  const auto lease = client.grant_lease(ttl);
  if (!lease) return lease.error();
  impl_->caller().inherit(client.impl_->caller());  // which has found a server that works
  const Deadline sent = client.impl_->caller().last_sent();
  return HeldLease(new HeldLease::Keeper(std::move(client), *lease, sent));
}

Result<HeldLock> Client::hold_lock(const std::string& name, const LockOptions& options) {
  const auto contend = [&]() -> Result<HeldLock> {
    auto lease = hold_lease(options.ttl);
    if (!lease) return lease.error();
    Client client(impl_->for_background());
    const auto holder = options.waits ? client.lock(name, lease->id(), options.value)
                                      : client.try_lock(name, lease->id(), options.value);
    if (!holder || !lease->is_held()) {
      static_cast<void>(lease->keeper_->release(Clock::now() + kLinger));
      return holder ? lock_lost(*holder) : holder.error();
    }
    lease->keeper_->follow(std::move(client), *holder);
    return HeldLock{std::move(*lease), *holder};
  };
  for (;; sleep_unless_cancelled(impl_->limits(), kOutagePause)) {
    auto held = contend();
    if (held || !options.waits || has_ended(impl_->limits())) return held;
    const bool is_outage = impl_->has_succeeded() && may_pass(held.error());
    if (!is_outage && held.error().code != "lease_not_found") return held;
  }
}

}  // namespace kvstore::client
