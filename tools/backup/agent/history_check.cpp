#include "backup/agent/history_check.hpp"

#include <set>

#include <fmt/format.h>

#include "backup/store.hpp"

namespace kvstore::backup {
namespace {

// The longest expected time between the leader's acceptance of a write and its effect.
constexpr uint64_t kWriteDelayMsMax = 5'000;
constexpr uint64_t kFutureTime = UINT64_MAX;
constexpr uint64_t kNoChanges = UINT64_MAX - 1;

// Returns the latest time of the revisions first..last.  That is kFutureTime if the cluster has not
// reached `last`, 0 if its history lacks the times, and kNoChanges if they are the agent's marks.
client::Result<uint64_t> latest_time(const Session& session, size_t server, uint64_t first,
                                     uint64_t last) {
  auto client = session.connect(server);
  if (!client) return client.error();
  const auto current = read_current(*client);
  if (!current) return current.error();
  if (current->revision < last) return kFutureTime;

  // A server that has lost its leader may never deliver `last`.
  const std::chrono::milliseconds timeout = session.options.client.timeout;
  const client::CancelToken cancel;
  client->limit_calls({.deadline = {}, .cancel = cancel});
  Clock::time_point deadline = Clock::now() + timeout;
  bool is_complete = false, has_times = true;
  client::WatchOptions options;
  options.from_revision = first;
  options.with_origin = true;
  options.idle_timeout = timeout;
  options.reconnects = false;
  options.with_large_values = false;
  options.on_progress = [&](uint64_t revision) {
    is_complete = revision >= last;
    if (is_complete || Clock::now() > deadline) cancel.cancel();
  };
  uint64_t time_ms = 0;
  const auto end = client->watch(options, [&](const client::Change& change) {
    deadline = Clock::now() + timeout;
    if (change.revision > last) return false;
    has_times = has_times && change.time_ms != 0;
    time_ms = std::max(time_ms, change.time_ms);
    return change.revision < last;
  });
  if (end || is_complete) return !has_times ? 0 : time_ms != 0 ? time_ms : kNoChanges;
  if (end.error().code == "compacted") return uint64_t{0};
  return end.error();
}

// Returns the revision and the time of the last stored change.  A file that cannot be read hides
// it.
std::optional<ChangeFile> read_newest_change(const Session& session, const Catalog& catalog) {
  std::optional<ChangeFile> newest;
  const auto take = [&newest](const Change& change) {
    newest = {change.revision, change.revision, change.origin.time_ms};
    return Status();
  };
  std::set<uint64_t> sizes;  // an idle keyspace has thousands of empty files, in a few sizes
  for (auto file = catalog.changes.rbegin(); file != catalog.changes.rend() && !newest; ++file) {
    if (!sizes.insert(file->bytes).second) continue;
    if (!read_changes(*session.destination, catalog, *file, session.options.key, take).ok())
      return std::nullopt;
  }
  return newest;
}

}  // namespace

client::Result<History> compare_history(const Session& session, size_t server,
                                        const ChangeFile& file,
                                        FunctionRef<std::optional<ChangeFile>()> newest_change) {
  auto time_ms = latest_time(session, server, file.last, file.last);
  // A file may end with a mark, which has no time here.  Then none of its changes is later.
  if (time_ms && *time_ms == kNoChanges) {
    if (const std::optional<ChangeFile> change = newest_change()) {
      const auto its_ms = latest_time(session, server, change->last, change->last);
      if (!its_ms) return its_ms.error();
      if (*its_ms != 0 && *its_ms != change->time_ms) return History::kOther;
    }
    time_ms =
        file.first < file.last ? latest_time(session, server, file.first, file.last) : time_ms;
    if (!time_ms) return time_ms.error();
    return *time_ms <= file.time_ms || *time_ms == kNoChanges ? History::kSame : History::kOther;
  }
  // If the clock went backwards, an earlier revision has the time of the file.
  if (time_ms && *time_ms != 0 && *time_ms < file.time_ms)
    time_ms = latest_time(session, server, file.first, file.last);
  if (!time_ms) return time_ms.error();
  if (*time_ms == 0) return History::kUnknown;
  return *time_ms == file.time_ms ? History::kSame : History::kOther;
}

client::Result<History> compare_history(const Session& session, size_t server,
                                        const Catalog& catalog) {
  return compare_history(session, server, std::ranges::max(catalog.changes, {}, &ChangeFile::last),
                         [&] { return read_newest_change(session, catalog); });
}

client::Result<History> compare_history(const Session& session, size_t server,
                                        const BaseFile& base) {
  const auto own_ms = latest_time(session, server, base.revision, base.revision);
  if (!own_ms) return own_ms.error();
  if (*own_ms == 0 || (*own_ms > base.time_ms && *own_ms != kNoChanges)) return History::kUnknown;
  // The clock may have been reverted together with the disks.
  const auto next_ms = latest_time(session, server, base.revision + 1, base.revision + 1);
  if (!next_ms) return next_ms.error();
  return *next_ms >= base.time_ms - kWriteDelayMsMax ? History::kSame : History::kUnknown;
}

client::Error other_history(const std::string& destination, const std::string& cluster,
                            uint64_t lost_revision) {
  return local_error(
      fmt::format("the cluster has returned to an earlier state, and has lost revision {}: "
                  "move {}/{} away, because its files are from another history",
                  lost_revision, destination, cluster));
}

}  // namespace kvstore::backup
