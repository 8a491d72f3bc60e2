#include "migration/etcd/export.hpp"

#include <utility>

#include <fmt/format.h>

#include "kv/mirror/state.hpp"
#include "kv/records/alarms.hpp"
#include "kv/records/catalog_record.hpp"
#include "kv/records/namespace_records.hpp"
#include "kv/records/system_records.hpp"
#include "migration/etcd/auth_buckets.hpp"

namespace kvstore::etcd {
namespace {

constexpr uint64_t kDefaultQuotaBytes = uint64_t{2} << 30;

// Reports the system records that matter to an operator, and have no place in the file.
Status warn_of_omissions(kv::View& view, ExportReport* report) {
  const auto namespaces = kv::read_namespaces(view);
  const auto usage = kv::read_store_usage(view);
  const auto catalog = kv::read_catalog_record(view);
  const auto alarms = kv::read_system(view, kv::kAlarmsKey, kv::decode_alarms);
  const auto mirror = kv::read_mirror_state(view);
  for (const Status& read :
       {namespaces.status(), usage.status(), catalog.status(), alarms.status(), mirror.status()}) {
    if (!read.ok()) return read;
  }
  const auto warn_if = [&](bool applies, std::string text) {
    if (applies) report->warnings.push_back(std::move(text));
  };
  const auto lose_if = [&](bool applies, std::string text) {
    if (applies) report->add_loss(std::move(text));
  };
  lose_if(!namespaces->empty(),
          fmt::format("etcd has no namespaces, so their quotas are dropped ({} in all)",
                      namespaces->size()));
  lose_if(usage->space.keys_max != 0 || usage->space.bytes_max != 0,
          "the quota of the keyspace is dropped: see etcd's --quota-backend-bytes");
  lose_if((*catalog)->version != 0,
          "this is only the keyspace 'default': any other needs its own snapshot and its own etcd");
  warn_if(!alarms->empty(), "the active alarms are dropped, so etcd accepts all writes");
  warn_if(!mirror->is_primary(),
          "the snapshot is not of a primary, so it may lack the newest writes; etcd has no "
          "standbys, and will accept writes");
  warn_if(!mirror->is_primary() && !mirror->peer.prefixes.empty(),
          "this standby has only some prefixes of its source");
  warn_if(report->bytes > kDefaultQuotaBytes,
          fmt::format("etcd refuses writes unless its --quota-backend-bytes is well above {}",
                      report->bytes));
  return Status();
}

// A revision may delete a key and create it again.  If etcd compacts at such a revision, it keeps
// only the deletion, and crashes at the next read.  The history therefore begins after the last
// one.
Result<kv::Revisions> exportable_revisions(kv::View& view, const OnStep& on_step,
                                           ExportReport* report) {
  Result<kv::Revisions> revisions = kv::read_revisions(view);
  if (!revisions) return revisions;
  HistoryCursor changes(&view, {revisions->current, 0, revisions->oldest_watchable}, 0, on_step);
  uint64_t last = 0;
  for (HistoryCursor::Entry entry;;) {
    const Result<bool> moved = changes.next(&entry);
    if (!moved) return moved.status();
    if (!*moved) break;
    if (entry.deletes && entry.puts) last = entry.at.revision;
  }
  if (last == 0) return revisions;
  report->add_loss(fmt::format(
      "revision {} deletes a key and creates it again, which etcd cannot hold, so the earlier "
      "history is dropped",
      last));
  return kv::Revisions{revisions->current, last, last + 1};
}

}  // namespace

Result<ExportReport> Export::prepare() {
  const Result<kv::Revisions> revisions = exportable_revisions(view_, options_.on_step, &report_);
  if (!revisions) return revisions.status();
  revisions_ = *revisions;
  if (Status s = begin_pass(); !s.ok()) return s;
  for (std::string discarded; keys_; discarded.clear()) {
    if (const Result<bool> more = next(&discarded); !more) return more.status();
  }
  ExportReport report = std::exchange(report_, {});
  report.bytes = bolt_->bytes();
  if (Status s = warn_of_omissions(view_, &report); !s.ok()) return s;
  pending_ = first_pages_;
  if (Status s = begin_pass(); !s.ok()) return s;
  return report;
}

Status Export::begin_pass() {
  bolt_ = std::make_unique<BoltWriter>(&pending_);
  // etcdutl fills these in.
  for (const Bytes name : {"alarm", "cluster", "members", "members_removed"})
    bolt_->end_bucket(name);
  if (Status s = write_auth_buckets(&view_, options_.root_hash, bolt_.get(), &report_); !s.ok())
    return s;
  Result<TtlLeases> ttl_leases = write_lease_bucket(&view_, bolt_.get(), &report_);
  if (!ttl_leases) return ttl_leases.status();
  HistoryCursor history(&view_, revisions_, options_.sort_bytes_max, options_.on_step);
  keys_ = std::make_unique<KeyBucket>(&view_, revisions_, std::move(history),
                                      std::move(*ttl_leases), bolt_.get(), &report_);
  return Status();
}

Result<bool> Export::next(std::string* out) {
  if (!keys_) return false;
  const Result<bool> more = keys_->step();
  if (!more) return more.status();
  if (!*more) {
    keys_.reset();
    first_pages_ = bolt_->finish();
  }
  *out += pending_;
  pending_.clear();
  return true;
}

}  // namespace kvstore::etcd
