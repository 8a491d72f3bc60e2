// README.md describes the format, and the rules.
#include "etcd/wal.hpp"

#include <algorithm>
#include <filesystem>
#include <map>
#include <memory>

#include <fcntl.h>
#include <fmt/format.h>

#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "etcd/message.hpp"

namespace kvstore::etcd {
namespace {

constexpr Bytes kWalRemedy =
    "start etcd again, and restore a file from 'etcdctl snapshot save' instead";

// Types of walpb.Record.
constexpr uint64_t kEntryRecord = 2, kStateRecord = 3, kCrcRecord = 4, kSnapshotRecord = 5;
// Field numbers of walpb.Record and Snapshot, raftpb.Entry and HardState, and PutRequest.
constexpr size_t kRecordType = 1, kRecordCrc = 2, kRecordData = 3, kSnapshotIndex = 1;
constexpr size_t kEntryType = 1, kEntryIndex = 3, kEntryData = 4, kStateCommit = 3;
constexpr size_t kPutLease = 3, kPutIgnoreValue = 5, kPutIgnoreLease = 6;
// Field numbers of TxnRequest and RequestOp.
constexpr size_t kTxnCompare = 1, kTxnSuccess = 2, kOpPut = 2;
// Field numbers of InternalRaftRequest.
constexpr uint64_t kRequestId = 1, kRequestHeader = 100;
constexpr uint64_t kPutRequest = 4, kTxnRequest = 6, kAlarmRequest = 10, kAuthDisableRequest = 1011;
// The v2 API, a range, a compaction, an alarm, a checkpoint of leases, a login, the queries of
// users and roles, and the settings of the cluster.  A conversion needs none of them.
constexpr uint64_t kIrrelevantRequests[] = {2,    3,    7,    10,   11,   1012, 1013,
                                            1102, 1106, 1107, 1202, 1300, 1301, 1302};

struct WalRequest {
  uint64_t field = 0;  // 0: malformed
  Bytes body = {};
};

WalRequest parse_wal_request(Bytes data) {
  for (Decoder d(data); d.ok() && !d.done();) {
    const uint64_t field = d.varint() >> 3;
    if (field == kRequestId) {
      d.varint();
    } else if (const Bytes body = d.bytes(); field != kRequestHeader && d.ok()) {
      return {field, body};
    }
  }
  return {};
}

bool is_plain_put(Bytes encoded) {
  const std::optional<Message> put = parse_message(encoded);
  return !encoded.empty() && put && put->numbers[kPutLease] == 0 &&
         put->numbers[kPutIgnoreValue] == 0 && put->numbers[kPutIgnoreLease] == 0;
}

// Returns true if only auth and alarms can keep the request from changing a key.
bool is_certain_put(const WalRequest& request) {
  if (request.field == kPutRequest) return is_plain_put(request.body);
  const auto txn =
      request.field == kTxnRequest ? parse_message(request.body, kTxnSuccess) : std::nullopt;
  return txn && txn->strings[kTxnCompare].empty() &&
         std::ranges::any_of(txn->repeated, [](Bytes encoded) {
           const std::optional<Message> op = parse_message(encoded);
           return op && is_plain_put(op->strings[kOpPut]);
         });
}

// The log entries after the index of the database.  Lifecycle: read() each segment in order.
class WalTail {
 public:
  explicit WalTail(uint64_t applied_index) : applied_index_(applied_index) {}

  Status read(const NamedFile& segment) {
    const Status damaged = corrupt(fmt::format(
        "{} of etcd's write-ahead log is damaged or incomplete: {}", segment.name, kWalRemedy));
    std::string pending;
    bool has_ended = false;
    const Status status = segment.read([&](Bytes piece) {
      if (has_ended) return Status();
      pending += piece;
      Bytes rest = pending;
      while (rest.size() >= sizeof(uint64_t)) {
        Decoder d(rest);
        const uint64_t frame = d.u64(), bytes = frame << 8 >> 8, padding = frame >> 56 & 7;
        has_ended = frame == 0;                 // the rest is preallocated
        if (bytes > 256 << 20) return damaged;  // far above the largest request of etcd
        if (has_ended || rest.size() - sizeof frame < bytes + padding) break;
        if (!take_record(d.raw(bytes))) return damaged;
        rest.remove_prefix(sizeof frame + bytes + padding);
      }
      pending.erase(0, pending.size() - rest.size());
      return Status();
    });
    return !status.ok() || has_ended || pending.empty() ? status : damaged;
  }

  bool has_writes() const { return !writes_.empty(); }
  bool has_committed_write() const { return has_writes() && writes_.begin()->first <= commit_; }
  // Requires a database without auth and alarms.
  bool has_successful_put() const {
    const auto is_put = [&](const auto& write) { return write.first <= commit_ && write.second; };
    return !may_have_refused_ && std::ranges::any_of(writes_, is_put);
  }
  // True if the leader has sent a newer database, which has not replaced this one yet.
  bool has_snapshot() const { return has_snapshot_; }

 private:
  // Returns false if it is damaged.
  bool take_record(Bytes encoded) {
    const std::optional<Message> record = parse_message(encoded);
    if (!record) return false;
    const uint64_t type = record->numbers[kRecordType], crc = record->numbers[kRecordCrc];
    const Bytes data = record->strings[kRecordData];
    // The checksum covers all earlier records, so each segment begins with that of the last one.
    crc_ = type == kCrcRecord && crc_ == 0 ? static_cast<uint32_t>(crc) : crc32c(crc_, data);
    if (crc_ != crc) return false;
    const std::optional<Message> fields = parse_message(data);
    if (!fields) return false;
    if (type == kEntryRecord) take_entry(*fields);
    if (type == kStateRecord) commit_ = fields->numbers[kStateCommit];
    if (type == kSnapshotRecord) has_snapshot_ |= fields->numbers[kSnapshotIndex] > applied_index_;
    return true;
  }

  void take_entry(const Message& entry) {
    const uint64_t index = entry.numbers[kEntryIndex];
    writes_.erase(writes_.lower_bound(index), writes_.end());  // a new leader has replaced them
    // Other types of entries change the members.
    if (index <= applied_index_ || entry.numbers[kEntryType] != 0) return;
    if (entry.strings[kEntryData].empty()) return;
    const WalRequest request = parse_wal_request(entry.strings[kEntryData]);
    may_have_refused_ |= request.field == kAlarmRequest || request.field == kAuthDisableRequest;
    if (std::ranges::count(kIrrelevantRequests, request.field) == 0)
      writes_[index] = is_certain_put(request);
  }

  const uint64_t applied_index_;
  uint32_t crc_ = 0;
  uint64_t commit_ = 0;
  std::map<uint64_t, bool> writes_;  // by index; true for a certain put
  bool may_have_refused_ = false, has_snapshot_ = false;
};

// Returns true if the database lacks a write, although etcd seems to have closed its log.
Result<bool> is_outdated(const Bolt& bolt, const WalTail& tail) {
  const Result<std::string> term = bolt.get("meta", "term"), auth = bolt.get("auth", "authEnabled");
  bool has_alarm = false;
  const Status scanned = bolt.scan("alarm", [&](const Bolt::Entry&) {
    has_alarm = true;
    return Status();
  });
  for (const Status& read : {term.status(), auth.status(), scanned}) {
    if (!read.ok()) return read;
  }
  // From 3.5 on, etcd stores the term, and advances its index with every entry.
  if (!term->empty()) return tail.has_committed_write();
  return *auth != "\1" && !has_alarm && tail.has_successful_put();
}

}  // namespace

std::optional<std::vector<NamedFile>> find_wal(const std::string& database) {
  namespace fs = std::filesystem;
  std::error_code error;
  fs::path path = fs::absolute(database, error).lexically_normal();
  if (!path.string().ends_with("/snap/db")) path = fs::canonical(database, error);
  if (!path.string().ends_with("/snap/db")) return std::nullopt;
  std::vector<NamedFile> files;
  for (fs::directory_iterator it(path.parent_path().parent_path() / "wal", error), end;
       !error && it != end; it.increment(error)) {
    const auto read = [name = it->path().string()](tools::ByteSink sink) {
      const sdk::Fd fd(::open(name.c_str(), O_RDONLY | O_CLOEXEC));
      return fd.get() < 0 ? tools::file_error(name) : tools::read_all(fd.get(), name, sink);
    };
    files.push_back({it->path().filename().string(), read});
  }
  if (error) files.clear();
  return files;
}

std::optional<std::vector<NamedFile>> find_wal(std::span<const NamedFile> files,
                                               const std::string& database) {
  constexpr Bytes kDatabase = "snap/db";
  if (!database.ends_with(kDatabase)) return std::nullopt;
  const std::string folder = database.substr(0, database.rfind(kDatabase)) + "wal/";
  std::vector<NamedFile> found;
  for (const NamedFile& file : files) {
    if (file.name.starts_with(folder))
      found.push_back({file.name.substr(folder.size()), file.read});
  }
  return found.empty() ? std::nullopt : std::optional(std::move(found));
}

Status check_wal(const File& database, std::vector<NamedFile> files) {
  // etcd keeps a spare segment while its log is open.
  const bool was_killed =
      std::ranges::any_of(files, [](const NamedFile& file) { return file.name.ends_with(".tmp"); });
  std::erase_if(files, [](const NamedFile& file) { return !file.name.ends_with(".wal"); });
  if (files.empty()) {
    return invalid(fmt::format(
        "cannot read etcd's write-ahead log in member/wal, which may have newer writes: link its "
        "--wal-dir there, or {}",
        kWalRemedy));
  }
  const Result<uint64_t> applied_index = database.applied_index();
  if (!applied_index) return applied_index.status();
  WalTail tail(*applied_index);
  std::ranges::sort(files, {}, &NamedFile::name);
  for (const NamedFile& segment : files) {
    if (Status s = tail.read(segment); !s.ok()) return s;
  }
  const Result<bool> lacks_writes =
      was_killed ? Result<bool>(tail.has_writes()) : is_outdated(database.bolt(), tail);
  if (!lacks_writes || !(*lacks_writes || tail.has_snapshot())) return lacks_writes.status();
  return invalid(fmt::format(
      "etcd was not stopped cleanly, and its write-ahead log has writes that this database may "
      "lack: {}",
      kWalRemedy));
}

}  // namespace kvstore::etcd
