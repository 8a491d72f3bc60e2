// Admission limits and current usage.
#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <mutex>

#include <kvstore/abi/api.h>
#include <kvstore/sdk/fair_share.hpp>

namespace kvstore::node::runtime {

struct EngineLimits {
  uint64_t request_timeout_ms = 5'000;
  uint64_t key_bytes_max = 4'096;
  uint64_t value_bytes_max = 64 << 20;
  uint64_t txn_ops_max = 128;
  uint64_t txn_bytes_max = 1 << 20;  // inline keys and values per transaction; one put always fits
  uint64_t proposals_max = 8'192;
  uint64_t proposal_bytes_max = 256 << 20;
  uint64_t reads_max = 16'384;   // reads waiting for confirmation
  uint64_t readers_max = 4'096;  // open readers
  uint64_t reader_age_ms_max = 600'000;
  uint64_t uploads_max = 64;
  uint64_t slow_upload_ms = 10'000;    // idle time after which a new upload may evict it
  uint64_t blobs_max = 4;              // concurrent snapshot downloads
  uint64_t blob_idle_ms_max = 60'000;  // time between two reads
  uint64_t blob_idle_ms_on_low_disk = 1'000;
  uint64_t watches_max = 50'000;
  uint64_t watch_lag_bytes_max = 4 << 20;  // backlog of a watch that does not keep up
};

// Tracks usage against an item limit and a byte limit. [any-thread]
class Budget {
 public:
  Budget(uint64_t items_max, uint64_t bytes_max) : items_max_(items_max), bytes_max_(bytes_max) {}

  // Keep it until release().
  using Claim = sdk::FairShare::Claim;

  // Reserves one item. Returns false if it does not fit. An empty budget accepts an item of any
  // size. A `user` or `keyspace` other than 0 must also stay within a share, and needs a `claim`.
  bool try_acquire(uint64_t bytes, uint64_t user = 0, Claim* claim = nullptr,
                   uint64_t keyspace = 0) {
    uint64_t items = items_.fetch_add(1, std::memory_order_acq_rel);
    uint64_t held = bytes_.fetch_add(bytes, std::memory_order_acq_rel);
    if (items < items_max_ && (held == 0 || held + bytes <= bytes_max_) &&
        users_.admit(user, items + 1, bytes, held + bytes, claim) &&
        keyspaces_.admit(keyspace, items + 1, bytes, held + bytes, claim))
      return true;
    release(bytes);
    return false;
  }
  void release(uint64_t bytes) {
    bytes_.fetch_sub(bytes, std::memory_order_acq_rel);
    items_.fetch_sub(1, std::memory_order_acq_rel);
  }
  uint64_t items() const { return items_.load(std::memory_order_acquire); }
  uint64_t bytes() const { return bytes_.load(std::memory_order_acquire); }

 private:
  struct Shares {
    bool admit(uint64_t holder, uint64_t used_items, uint64_t more_bytes, uint64_t used_bytes,
               Claim* claim) {
      return items.admit(holder, 1, used_items, claim) &&
             bytes.admit(holder, more_bytes, used_bytes, claim);
    }

    sdk::FairShare items, bytes;
  };

  const uint64_t items_max_;
  const uint64_t bytes_max_;
  Shares users_{sdk::FairShare(items_max_), sdk::FairShare(bytes_max_)};
  Shares keyspaces_{sdk::FairShare(items_max_), sdk::FairShare(bytes_max_)};
  std::atomic<uint64_t> items_{0};
  std::atomic<uint64_t> bytes_{0};
};

// The usage of the limits that apply to the whole process. [any-thread]
struct EngineBudgets {
  explicit EngineBudgets(const EngineLimits& limits)
      : proposals(limits.proposals_max, limits.proposal_bytes_max),
        reads(limits.reads_max, UINT64_MAX),
        urgent(limits.reads_max, UINT64_MAX),
        readers(limits.readers_max, UINT64_MAX),
        uploads(limits.uploads_max, UINT64_MAX),
        blobs(limits.blobs_max, UINT64_MAX) {}

  Budget proposals, reads;
  Budget urgent;  // for Verb::is_urgent() while `reads` is used up
  Budget readers, uploads, blobs;
  std::atomic<uint32_t> keyspaces{0};  // that use them
  // Uploads that count against limits.uploads_max and expect more chunks.
  struct OpenUploads {
    std::mutex mutex;
    std::list<kvs_upload*> uploads;
  } open_uploads;
};

}  // namespace kvstore::node::runtime
