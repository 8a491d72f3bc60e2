// The disk reserve. While any member's disk is nearly full:
// * Commands that grow the state are rejected before they reach the log.
// * The access rules can still be changed, so that a revocation is always possible.
// * Old history and the log tail are compacted early.
// * Deletes are throttled, because deleted data is first written to the history. The next batch
//   waits until that history is compacted and the store has released the space. The leader cannot
//   see that on a follower, so a follower's shortage limits the rate of new history instead.
//   The throttle stays for some seconds after a shortage, which unthrottled deletes would renew.
//   An expiry that had to wait goes before the other deletes.
// * A range delete whose history might not fit is rejected, so that the client splits it.
//
// The replicas of a node have one reserve, so each group keeps within an equal share of it.  A
// group that has not filled the disk is a *bystander*.  Its history may not grow, but need not
// shrink.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "node/context.hpp"

namespace kvstore::node {

// Returns the free space that counts towards the reserve. Half of the reserve is for the accepted
// writes, which need `needed_bytes`, and half for deletes. A greater need counts as used space.
inline uint64_t available_bytes(uint64_t free_bytes, uint64_t needed_bytes, uint64_t reserve) {
  const uint64_t excess = needed_bytes - std::min(needed_bytes, reserve / 2);
  return free_bytes - std::min(free_bytes, excess);
}

// Returns the available space that ends a shortage. It exceeds the reserve, to avoid flapping.
inline uint64_t sufficient_bytes(uint64_t reserve) {
  return reserve + reserve / 8;
}

// Returns how much of the available space a copy of a whole replica may take. It stays clear of the
// reserve, where the other keyspaces would refuse puts.
inline uint64_t room_for_copies(uint64_t available, uint64_t reserve) {
  return available - std::min(available, sufficient_bytes(reserve));
}

class DiskReserve {
 public:
  explicit DiskReserve(Context& ctx) : ctx_(ctx) {}

  // Sets the highest number of replicas that share the disk of a member.
  void share_among(size_t replicas) { replicas_ = replicas; }
  // Says whether this group is a bystander on this node.  The next report passes it to the leader.
  void set_bystander(bool is_bystander) { is_bystander_ = is_bystander; }
  // Records the free space of this node's disk, and how much of it the stores still need. Returns
  // true if the space has just become low.
  bool on_disk_space(uint64_t free_bytes, uint64_t needed_bytes = 0);
  // The same for the size of the log entries that are not applied yet.
  bool on_unapplied_bytes(uint64_t bytes);
  uint64_t free_bytes() const { return free_bytes_; }  // UINT64_MAX: unknown
  bool space_low() const { return space_.low; }
  uint64_t room_bytes() const {
    return room_for_copies(available(), ctx_.options().disk_reserve_bytes);
  }
  // Says why the space is low.
  std::string shortage() const;
  // The current size limit of the history.
  uint64_t history_bytes_max() const;
  // The size of the log entries for which the reserve has space.
  uint64_t backlog_bytes_max() const;

  // Fails and removes the rejected proposals, and moves those that must wait to `deferred`. Returns
  // true if throttled deletes remain; call on_deletes_appended() once they are in the log.
  bool enforce(std::vector<ProposalPtr>* proposals, std::vector<ProposalPtr>* deferred);
  void on_deletes_appended();
  // Call after each report of applied entries.
  void on_applied();
  // Limits the unapplied entries to a quarter of the share, however much space is free. A member
  // reports a shortage only when it has received them, so they must fit into its reserve.
  void throttle_backlog(std::vector<ProposalPtr>* proposals,
                        std::vector<ProposalPtr>* deferred) const;
  // Limits the unapplied puts that keep their value, however much space is free. Each takes a few
  // bytes of log but may write megabytes, so a backlog of them could overrun the reserve.
  void throttle_copies(std::vector<ProposalPtr>* proposals, std::vector<ProposalPtr>* deferred);

 private:
  bool update();
  uint64_t available() const;
  uint64_t share() const;
  std::string members_low_on_space() const;
  bool is_blamed() const;
  uint64_t spared_history_bytes() const;
  void note_shortages();

  Context& ctx_;

  size_t replicas_ = 1;
  uint64_t free_bytes_ = UINT64_MAX;
  uint64_t needed_bytes_ = 0;
  uint64_t unapplied_bytes_ = 0;
  bool is_bystander_ = false;
  raft::DiskSpace space_;  // as reported
  uint64_t blamed_until_ms_ = 0;
  std::optional<uint64_t> history_before_deletes_;  // its size at the first delete of this shortage
  raft::Index last_deletion_;                       // proposed while a disk was nearly full
  uint64_t last_deletion_ms_ = 0;
  uint64_t free_before_deletions_ = 0;
  uint64_t paces_until_ms_ = 0;
  uint64_t paces_followers_until_ms_ = 0;
  uint64_t delete_waits_until_ms_ = 0;  // or expiry
  uint64_t expiry_waits_until_ms_ = 0;
  uint64_t history_bytes_ = 0;          // at the last report
  uint64_t followers_released_ms_ = 0;  // when they should have released the recent history
  uint64_t copies_ = 0;  // puts that keep their value, since all of them were last applied
  raft::Index last_copy_;
};

}  // namespace kvstore::node
