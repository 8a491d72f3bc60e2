#include "kv/repair/intact_copy.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "kv/records/history.hpp"
#include "kv/records/record.hpp"
#include "kv/records/renewal_table.hpp"

namespace kvstore::kv {
namespace {

using PairVisitor = FunctionRef<Status(Bytes key, Bytes value)>;

Status discard_pair(uint32_t, Bytes, Bytes) {
  return Status();
}

ScanOptions whole_table(uint32_t table) {
  ScanOptions range;
  range.table = table;
  return range;
}

// Like scan_up_to_damage(), with the errors of `visit`.
Status visit_pairs(View& view, ScanOptions* range, PairVisitor visit) {
  Status visited;
  const Status scanned = scan_up_to_damage(
      view, range, [&](Bytes key, Bytes value) { return (visited = visit(key, value)).ok(); });
  return visited.ok() ? scanned : visited;
}

class IntactCopy {
 public:
  IntactCopy(View& view, const PairSink& sink, FunctionRef<Status(const Loss&)> on_loss)
      : view_(view), sink_(sink), on_loss_(on_loss) {}

  Status run() {
    for (const SystemRecord& row : renewal_table::kRows) {
      if (Status s = copy_records(row); !s.ok()) return s;
    }
    Status status = scan_around_damage(
        view_, whole_table(kTableUser), [this](Bytes k, Bytes v) { return copy_key(k, v); },
        [this](Gap gap) { return lose_keys(std::move(gap)); });
    if (status.ok()) status = copy_history();
    for (const Namespace& space : namespaces_) {
      if (!status.ok()) break;
      status = sink_(kTableSystem, namespace_key(space.prefix), encode_namespace(space));
    }
    if (!status.ok() || machine_ == MachineRecord()) return status;
    return sink_(kTableSystem, kMachineKey, encode_machine(machine_));
  }

 private:
  // ---- System records

  Status copy_records(const SystemRecord& row) {
    if (row.key == kLeaseIndexPrefix) return Status();  // copy_key() builds it again
    const ScanOptions range{kTableSystem, std::string(row.key), row.end()};
    const auto each = [&](PairVisitor visit, FunctionRef<Status(Gap)> on_gap) {
      return row.is_prefix() ? scan_around_damage(view_, range, visit, on_gap) : get(row, visit);
    };
    const Status checked = each([&](Bytes k, Bytes v) { return check_record(row, k, v); },
                                [](const Gap&) { return Status(Code::kCorrupt); });
    if (!checked.ok() && !is_damage(checked)) return checked;
    if (!checked.ok()) {
      if (Status s = lose_records(row); !s.ok()) return s;
      if (row.key == auth::kPrefix) return copy_damaged_rules(range);
      // The records of any other row depend on each other.
      if (row.key != kLeasePrefix) return Status();
    }
    return each([&](Bytes k, Bytes v) { return copy_record(row, k, v); },
                [](const Gap&) { return Status(); });
  }

  // Without any rules, the copy would be open to all.  A lost user or role only takes rights away.
  // If root is lost, it returns without a password.  If the settings are lost, auth is on.
  Status copy_damaged_rules(const ScanOptions& range) {
    constexpr uint64_t kUnusedNumber = uint64_t{1} << 40;
    std::map<std::string, std::string> records;
    const auto keep = [&records](Bytes key, Bytes value) {
      records.emplace(key, value);
      return Status();
    };
    if (Status s = scan_around_damage(view_, range, keep, [](const Gap&) { return Status(); });
        !s.ok())
      return s;
    const std::string root(auth::kRootName);
    auth::Settings settings{auth::Mode::kOn, 1, kUnusedNumber,
                            std::string(auth::kSecretBytes, '\0')};
    const auto find = [&records](const auto& record, auto decode) {
      const auto found = records.find(auth::encode(record).first);
      return found == records.end() ? record : decode(found->first, found->second).value();
    };
    settings = find(settings, [](Bytes, Bytes value) { return auth::decode_settings(value); });
    const auth::Role role =
        find(auth::Role{root, settings.next_number++, 0, {}}, auth::decode_role);
    auth::User user = find(auth::User{root, settings.next_number++, 1, "", {}}, auth::decode_user);
    if (std::ranges::count(user.roles, role.number) == 0) user.roles = {role.number};
    for (const auth::Record& one : {auth::encode(settings), auth::encode(role), auth::encode(user)})
      records[one.first] = one.second;
    for (const auto& [key, value] : records) {
      if (Status s = sink_(kTableSystem, key, value); !s.ok()) return s;
    }
    return Status();
  }

  Status get(const SystemRecord& row, PairVisitor visit) {
    Status visited;
    const Status found =
        view_.get(kTableSystem, row.key, [&](Bytes value) { visited = visit(row.key, value); });
    return found.ok() || found.code() == Code::kNotFound ? visited : found;
  }

  Status check_record(const SystemRecord& row, Bytes key, Bytes value) {
    return row.key == kUploadPrefix ? copy_upload(key, value, discard_pair) : Status();
  }

  Status lose_records(const SystemRecord& row) {
    lacks_machine_ = lacks_machine_ || row.key == kMachineKey;
    lacks_leases_ = lacks_leases_ || row.key == kLeasePrefix;
    if (Status s = on_loss_({.kind = Loss::Kind::kRecords, .name = row.name}); !s.ok()) return s;
    // Without the record, the state would have the lowest level, and hide what it has.
    if (row.key == kFeatureKey)
      return sink_(kTableSystem, row.key, encode_feature(kFeatureLevelMax));
    return Status();
  }

  Status copy_record(const SystemRecord& row, Bytes key, Bytes value) {
    if (row.key == kMachineKey) {
      const Result<MachineRecord> machine = decode_machine(value);
      if (machine) machine_ = *machine;
      return machine.status();
    }
    if (row.key == kNamespacePrefix) {
      if (Status s = append_namespace(key, value, &namespaces_); !s.ok()) return s;
      namespaces_.back().keys = namespaces_.back().bytes = 0;  // copy_key() counts them again
      return Status();
    }
    if (row.key == kLeasePrefix) {
      const Result<uint64_t> id = parse_lease_key(key);
      if (!id) return id.status();
      leases_.insert(*id);
    } else if (row.key == kUploadPrefix) {
      if (Status s = copy_upload(key, value, sink_); !s.ok()) return s;
    } else if (row.key == kLeaseTimePrefix && lacks_leases_) {
      return Status();
    }
    return sink_(kTableSystem, key, value);
  }

  // ---- Large values.  A part that nothing refers to is not copied.

  Status copy_parts(uint64_t upload_id, uint64_t count, const PairSink& sink) {
    for (uint32_t part = 0; part < count; ++part) {
      const std::string key = part_key(upload_id, part);
      Status copied;
      const Status found =
          view_.get(kTableParts, key, [&](Bytes value) { copied = sink(kTableParts, key, value); });
      if (found.code() == Code::kNotFound) return corrupt("a part of a large value is missing");
      if (!found.ok() || !copied.ok()) return found.ok() ? copied : found;
    }
    return Status();
  }

  Status copy_parts(const Record& record, const PairSink& sink) {
    return copy_parts(record.upload_id, record.in_parts() ? part_count(record.value_bytes) : 0,
                      sink);
  }

  Status copy_upload(Bytes key, Bytes value, const PairSink& sink) {
    const Result<uint64_t> id = parse_upload_key(key);
    const Result<UploadRecord> upload = decode_upload(value);
    if (!id || !upload) return id ? upload.status() : id.status();
    return copy_parts(*id, upload->parts, sink);
  }

  // ---- Keys

  Status lose_keys(Gap gap) {
    lacks_keys_ = true;
    return on_loss_({.gap = std::move(gap)});
  }

  Status copy_key(Bytes key, Bytes value) {
    Result<Record> record = decode_record(value);
    Status status = record ? copy_parts(*record, discard_pair) : record.status();
    if (is_damage(status)) return lose_keys({std::string(key), key_after(key), /*is_key=*/true});
    if (status.ok()) status = copy_parts(*record, sink_);
    if (!status.ok()) return status;
    machine_.revision = std::max(machine_.revision, record->mod_revision);
    count(key, *record);
    if (record->lease == 0) return sink_(kTableUser, key, value);
    if (!leases_.contains(record->lease)) {
      record->lease = record->ttl_ms = 0;
      return sink_(kTableUser, key, encode_record(*record));
    }
    status = sink_(kTableSystem, lease_index_key(record->lease, key), {});
    return status.ok() ? sink_(kTableUser, key, value) : status;
  }

  void count(Bytes key, const Record& record) {
    const auto after = std::ranges::upper_bound(namespaces_, key, {}, &Namespace::prefix);
    if (after == namespaces_.begin() || !key.starts_with(std::prev(after)->prefix)) return;
    ++std::prev(after)->keys;
    std::prev(after)->bytes += key.size() + record.value_bytes;
  }

  // ---- History

  // Also passes the change's deletion and its parts, and adds its size to `bytes`.
  Status copy_change(Bytes key, Bytes value, const PairSink& sink, uint64_t* bytes) {
    const Result<ChangePosition> at = parse_change_key(key);
    const Result<Change> change = decode_change(value);
    if (!at || !change) return at ? change.status() : at.status();
    const Result<Record> before = change->before.empty() ? Record() : decode_record(change->before);
    if (!before) return before.status();
    *bytes += change_cost(change->key, before->value_bytes);
    Status status = change->parts_kept ? Status() : copy_parts(*before, sink);
    if (status.ok() && change->deleted) {
      status = sink(kTableDeletions, deletion_key(change->key, at->revision),
                    encode_deletion(at->number));
    }
    return status.ok() ? sink(kTableChanges, key, value) : status;
  }

  // Returns the newest revision that may have a damaged change, or 0.
  Result<uint64_t> find_damaged_revision() {
    if (lacks_keys_ || lacks_machine_) return machine_.revision;
    ScanOptions range = whole_table(kTableChanges);
    range.reverse = true;
    uint64_t revision = machine_.revision, bytes = 0;
    const Status status = visit_pairs(view_, &range, [&](Bytes key, Bytes value) {
      if (const Result<ChangePosition> at = parse_change_key(key)) revision = at->revision;
      return copy_change(key, value, discard_pair, &bytes);
    });
    if (is_damage(status)) return revision;
    return status.ok() ? Result<uint64_t>(0) : status;
  }

  Status copy_history() {
    const Result<uint64_t> lost = find_damaged_revision();
    if (!lost) return lost.status();
    if (*lost != 0) {
      if (Status s = on_loss_({.kind = Loss::Kind::kHistory, .revision = *lost}); !s.ok()) return s;
      machine_.compact(*lost, /*watchable=*/false);
      machine_.oldest_change = *lost + 1;
    }
    machine_.history_bytes = 0;
    if (*lost == machine_.revision) return Status();
    // Forwards, the first read could touch the damaged block again.
    ScanOptions range{kTableChanges, change_key({*lost + 1, 0}), {}, /*reverse=*/*lost != 0};
    return visit_pairs(view_, &range, [this](Bytes key, Bytes value) {
      return copy_change(key, value, sink_, &machine_.history_bytes);
    });
  }

  View& view_;
  const PairSink& sink_;
  const FunctionRef<Status(const Loss&)> on_loss_;
  MachineRecord machine_;
  std::set<uint64_t> leases_;
  std::vector<Namespace> namespaces_;  // ordered by prefix
  bool lacks_keys_ = false, lacks_machine_ = false, lacks_leases_ = false;
};

}  // namespace

std::string quote_key(Bytes key) {
  std::string text = "'";
  for (const char c : key) {
    const bool is_plain = c >= ' ' && c <= '~' && c != '\'' && c != '\\';
    text += is_plain ? std::string(1, c) : fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
  }
  return text + "'";
}

std::string Loss::describe() const {
  if (kind == Kind::kRecords) return name;
  if (kind == Kind::kHistory) return fmt::format("the history up to revision {}", revision);
  if (gap.is_key) return "the key " + quote_key(gap.lower);
  const Bytes lower = gap.lower;
  return fmt::format("any keys {} {}",
                     lower.empty() ? "from the first"
                     : lower.ends_with('\0')
                         ? "after " + quote_key(lower.substr(0, lower.size() - 1))
                         : "from " + quote_key(lower),
                     gap.upper.empty() ? "to the last" : "and before " + quote_key(gap.upper));
}

Status copy_intact(View& view, const PairSink& sink, FunctionRef<Status(const Loss&)> on_loss) {
  return IntactCopy(view, sink, on_loss).run();
}

}  // namespace kvstore::kv
