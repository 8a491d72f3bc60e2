// Random commands of every kind, as a log.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "kv/apply/state_machine.hpp"
#include "kv/commands/command_codec.hpp"
#include "kv/records/lease_records.hpp"
#include "unit/kv/kv_testing.hpp"

namespace kvstore::kv::test {

struct TimedCommand {
  Command command;
  uint64_t time_ms;

  // These are arbitrary, and sometimes absent.  The Unix time often decreases.
  uint64_t unix_time_ms() const {
    return time_ms % 5 == 0 ? 0 : time_ms * 0x9e3779b97f4a7c15u >> 20;
  }
  uint64_t user() const { return time_ms % 3 * 100; }

  std::string encode() const {
    std::string bytes = encode_command(command, {.user = user()});
    stamp_time(&bytes, time_ms);
    stamp_unix_time(&bytes, unix_time_ms());
    return bytes;
  }
};

// Few keys, leases, uploads and request ids, so that commands conflict.
class Generator {
 public:
  struct Options {
    uint64_t more_keys = 0;        // in addition to nine edge-case keys
    uint64_t value_bytes_end = 3;  // exclusive size limit of small values
  };

  explicit Generator(uint64_t seed) : Generator(seed, Options()) {}
  Generator(uint64_t seed, const Options& options) : random_(seed), options_(options) {}

  TimedCommand next() {
    time_ms_ += below(20);
    uint64_t time = time_ms_ - std::min<uint64_t>(time_ms_, below(8) == 0 ? 30 : 0);
    index_++;
    switch (below(14)) {
      case 12:
        return {grant(), time};
      case 13:
        return {lease_end(), time};
      case 0:
      case 1:
      case 2:
        return {part(), time};
      case 3:
        return {below(2) == 0 ? Command(UploadAbort{id()}) : Command(SweepUploads{sweep()}), time};
      case 4:
        if (below(8) == 0) return {BumpRevision{below(2 * transactions_ + 2)}, time};
        return {
            Compact{below(2 + transactions_ / 2), below(20) == 0 ? 0 : 1 + below(9), time % 2 == 0},
            time};
      default:
        transactions_++;
        return {transaction(), time};
    }
  }
  uint64_t below(uint64_t n) { return random_() % n; }

 private:
  std::string key() {
    if (options_.more_keys != 0 && below(3) != 0)
      return "k" + std::to_string(below(options_.more_keys));
    static const char* kKeys[] = {"a",         "ab", "abc",  "b",        "b\xff",
                                  "b\xff\xff", "c",  "\xff", "\xff\xff", ""};
    return kKeys[below(100) == 0 ? 9 : below(9)];
  }
  uint64_t id() { return 1 + below(6); }
  uint64_t lease() { return 1 + below(4); }
  uint64_t ttl() { return below(30) == 0 ? below(kTtlMsMin) : kTtlMsMin + below(200); }

  LeaseGrant grant() {
    const uint64_t id = below(30) == 0 ? 0 : lease();
    grants_[id] = index_;
    return {id, ttl()};
  }
  // Sometimes names the latest grant of a lease, and sometimes the TTL leases of some revisions.
  LeaseEnd lease_end() {
    LeaseEnd end;
    for (uint64_t n = below(3); n > 0; n--) {
      const uint64_t id = lease();
      end.leases.push_back({id, below(2) == 0 ? 0 : grants_[id]});
    }
    if (below(3) != 0) return end;
    const uint64_t first = 1 + below(1 + transactions_ / 2);
    for (uint64_t r = first; r < first + 40; r++)
      end.leases.push_back({private_lease_id(r, below(2)), below(4) == 0 ? r + 1 : below(2) * r});
    return end;
  }
  uint64_t sweep() { return time_ms_ - std::min<uint64_t>(time_ms_, below(200)); }

  // Usually returns a first part; sometimes a full part, followed by the rest of the value.
  UploadPart part() {
    uint64_t upload = id();
    uint64_t& sent = sent_[upload];
    if (below(10) == 0 && large_ < kLargeMax) {
      large_++;
      sent = kPartBytes;
      return upload_part(upload, 0, kPartBytes);
    }
    uint64_t bytes = below(50) == 0 ? 0 : 1 + below(3);
    auto number = static_cast<uint32_t>(below(8) == 0 ? below(3) : sent == kPartBytes ? 1 : 0);
    sent = (sent == kPartBytes ? sent : 0) + bytes;
    return {upload, number, std::string(bytes, 'u')};
  }

  Range range() {
    switch (below(10)) {
      case 0:
        return until(key(), key());
      case 1:
        return prefix(key());
      case 2:
        return from(key());
      case 3:
        return below(4) == 0 ? all() : prefix(key());
      default:
        return key_range(key());
    }
  }

  Compare comparison() {
    Compare c;
    c.target = static_cast<Compare::Target>(1 + below(5));
    c.op = static_cast<Compare::Op>(1 + below(4));
    c.range = range();
    c.absent_as_zero = below(3) == 0;
    c.number = below(3) == 0 ? below(200) : below(3);
    c.value = std::string(below(options_.value_bytes_end), "uvw"[below(3)]);
    return c;
  }

  Op operation() {
    if (below(12) == 0) return nest(plain_transaction());
    Op op;
    uint64_t kind = below(10);
    op.kind = kind < 5 ? Op::Kind::kPut : kind < 7 ? Op::Kind::kDelete : Op::Kind::kGet;
    op.range = op.kind == Op::Kind::kPut ? key_range(key()) : range();
    if (op.kind == Op::Kind::kGet) {
      for (uint32_t flag : {kOpKeysOnly, kOpCountOnly, kOpReverse, kOpTotal})
        op.flags |= below(4) == 0 ? flag : 0;
      op.limit = below(2) == 0 ? 0 : 1 + below(4);
      return op;
    }
    for (uint32_t flag : {kOpPrev, kOpKeysOnly}) op.flags |= below(3) == 0 ? flag : 0;
    if (op.kind != Op::Kind::kPut) {
      op.limit = below(3) == 0 ? 1 + below(3) : 0;
      return op;
    }
    if (below(8) == 0) {
      op.flags |= kOpKeepValue;
    } else if (below(4) == 0) {
      op.upload_id = id();
      op.upload_bytes = below(4) == 0 ? 1 + below(3) : sent_[op.upload_id];
    } else {
      op.value = std::string(below(options_.value_bytes_end), "uvw"[below(3)]);
    }
    if (below(10) == 0) {
      op.flags |= kOpKeepLease;
      return op;
    }
    if (below(3) == 0) op.lease = lease();
    if (below(op.lease == 0 ? 3 : 30) == 0) op.ttl_ms = ttl();
    return op;
  }

  // Uses few request ids, and often repeats the earlier transaction with the same id.
  Txn transaction() {
    if (below(3) != 0) return plain_transaction();
    const uint64_t id = below(10);
    std::optional<Txn>& sent = sent_requests_[id];
    if (!sent || below(10) < 4) {
      sent = plain_transaction();
      sent->request = RequestId{id == 0 ? "me" : "", "id" + std::to_string(id), {transactions_, 1}};
    }
    return *sent;
  }

  Txn plain_transaction() {
    Txn txn;
    for (uint64_t n = below(3); n > 0; n--) txn.compares.push_back(comparison());
    for (uint64_t n = below(5); n > 0; n--) txn.then_ops.push_back(operation());
    for (uint64_t n = below(3); n > 0; n--) txn.else_ops.push_back(operation());
    return txn;
  }

  std::mt19937_64 random_;
  const Options options_;
  uint64_t time_ms_ = 1;
  static constexpr int kLargeMax = 8;
  int large_ = 0;
  uint64_t transactions_ = 0;
  std::map<uint64_t, std::optional<Txn>> sent_requests_;
  uint64_t index_ = 0;                   // the command's log index
  std::map<uint64_t, uint64_t> grants_;  // by lease: index of the last grant
  std::map<uint64_t, uint64_t> sent_;    // by upload: bytes, if all went well
};

struct Log {
  std::vector<std::string> bytes;
  std::vector<LogEntry> entries;
};

inline Log encode(const std::vector<TimedCommand>& commands) {
  Log log;
  for (const TimedCommand& c : commands) log.bytes.push_back(c.encode());
  for (const std::string& bytes : log.bytes)
    log.entries.push_back({1, log.entries.size() + 1, LogEntry::Kind::kCommand, bytes});
  return log;
}

}  // namespace kvstore::kv::test
