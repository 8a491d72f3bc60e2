#include "backup/agent/base_taker.hpp"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "backup/agent/owners.hpp"
#include "backup/store.hpp"
#include "seal/sealed_file.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::backup {
namespace {

constexpr std::chrono::milliseconds kBaseSlotInterval{100};

// Returns a text that changes with the access rules and with the quotas of namespaces.
client::Result<std::string> read_settings(client::Client& client) {
  const auto auth = client.auth_json("GET", "");
  if (!auth) return auth;
  const auto namespaces = client.namespaces_json("GET", "");
  if (!namespaces) return namespaces;
  nlohmann::json settings = nlohmann::json::parse(*namespaces);
  for (nlohmann::json& space : settings["namespaces"]) {
    if (!space.is_object()) continue;
    space.erase("keys");
    space.erase("bytes");
  }
  return settings["namespaces"].dump() + nlohmann::json::parse(*auth)["rules_revision"].dump();
}

// Verifies and encrypts a snapshot on its way to a scratch file.
struct BaseDownload {
  BaseDownload(ScratchFile scratch, const seal::KeyPtr& key) : file(std::move(scratch)) {
    if (key) encrypter.emplace(key);
  }

  Status feed(Bytes bytes) {
    if (Status s = reader.feed(bytes); !s.ok()) return s;
    return file.append(encrypter ? encrypter->feed(bytes) : bytes);
  }

  Status finish() {
    if (Status s = reader.finish(); !s.ok() || !encrypter) return s;
    return file.append(encrypter->finish());
  }

  ScratchFile file;
  std::optional<seal::FileWriter> encrypter;
  BaseEvents events;
  wire::SnapshotFileReader reader{[this](std::span<const wire::SnapshotPair> pairs) {
    for (const wire::SnapshotPair& pair : pairs) events.add(pair);
    return Status();
  }};
};

}  // namespace

BaseTaker::~BaseTaker() {
  session_.stop();
  thread_.join();
}

bool BaseTaker::finish(client::Client& client, Clock::time_point deadline) {
  // The thread may be busy with a scheduled base, which is not needed.
  if (const client::Result<std::string> settings = read_settings(client)) {
    const std::lock_guard lock(mutex_);
    if (*settings == base_settings_ && !session_.is_base_required()) return true;
  }
  const std::future<void> finished = finished_.get_future();
  must_finish_ = true;
  session_.notify();
  return finished.wait_until(deadline) == std::future_status::ready;
}

void BaseTaker::run() {
  const std::chrono::milliseconds tick = tick_of(session_.options);
  const auto begins_to_finish = [this] { return must_finish_ && !is_last_step_; };
  const auto has_work = [&] { return begins_to_finish() || session_.is_base_required(); };
  for (size_t server = 0; !session_.is_stopped(); ++server) {
    is_last_step_ = must_finish_;
    auto client = session_.connect(server);
    if (!client) session_.monitor.log_failure("take a base", client.error());
    while (client && step(*client)) {
      session_.base_delay.end();
      if (is_last_step_) return finished_.set_value();
      if (!session_.sleep(tick, has_work)) return;
      is_last_step_ = must_finish_;
    }
    session_.sleep(pause_ticks_ * tick, begins_to_finish);
  }
}

bool BaseTaker::step(client::Client& client) {
  // Pruning comes first, because the destination may be full.
  if (session_.has_recovered.exchange(false) || Clock::now() >= next_check_) check_catalog();
  const client::Result<std::string> settings = read_settings(client);
  if (!settings) {
    session_.monitor.log_failure("read the access rules and namespaces", settings.error());
    return false;
  }
  has_unsaved_settings_ = last_base_ && *settings != base_settings_;
  const char* reason = reason_for_base(*settings);
  if (reason == nullptr) return true;
  std::counting_semaphore<>* slots = session_.options.base_slots;
  while (slots != nullptr && !slots->try_acquire()) {
    if (!session_.sleep(kBaseSlotInterval)) return false;
  }
  const Clock::time_point began = Clock::now();
  const bool is_stored = take_base(client, reason);
  if (slots != nullptr) slots->release();
  // A failed attempt may have downloaded the whole state, so the pauses grow.
  pause_ticks_ = is_stored ? 1 : std::min(2 * pause_ticks_, kIdleIntervals);
  if (!is_stored) {
    session_.base_delay.limit(patience_of(session_.options));
    return false;
  }
  last_base_ = began;
  {
    const std::lock_guard lock(mutex_);
    base_settings_ = *settings;
  }
  has_unsaved_settings_ = false;
  if (!is_last_step_) check_catalog();
  return true;
}

const char* BaseTaker::reason_for_base(const std::string& settings) const {
  if (!last_base_) return "start";
  if (session_.is_base_required()) return "gap";
  const Clock::duration age = Clock::now() - *last_base_;
  if (age >= session_.options.base_interval && !is_last_step_) return "schedule";
  const bool is_early = age < session_.options.base_interval_min && !is_last_step_;
  if (settings == base_settings_ || is_early) return nullptr;
  return "users, roles or namespaces changed";
}

bool BaseTaker::take_base(client::Client& client, const char* reason) {
  Monitor& monitor = session_.monitor;
  const uint64_t stored = std::max(monitor.stored_revision.load(), monitor.base_revision.load());
  std::optional<BaseDownload> download;
  Status status;
  const auto saved = client.save_snapshot({}, [&](uint64_t offset, Bytes bytes) {
    // After a failover, another server sends its own snapshot.
    if (offset == 0) {
      Result<ScratchFile> scratch = ScratchFile::create();
      status = scratch.status();
      if (scratch) download.emplace(std::move(*scratch), session_.options.key);
    }
    if (status.ok()) status = download->feed(bytes);
    return status.ok();
  });
  if (status.ok() && !saved) {
    monitor.log_failure("download a base", saved.error());
    return false;
  }
  if (status.ok()) status = download->finish();
  BaseFile base;
  if (status.ok()) {
    const wire::SnapshotFileHeader& header = *download->reader.header();
    base = {header.revision, header.created_ms, download->file.bytes()};
    // The other threads may not have noticed yet that the cluster was started from old disks.
    status = base.revision < stored ? corrupt("it is older than the stored files")
                                    : session_.store(base, download->file);
  }
  if (!status.ok()) {
    if (!session_.is_stopped()) monitor.log_failure("store a base", status.message());
    return false;
  }
  monitor.set_base(base);
  session_.set_base_events(download->events.end());
  monitor.log(fmt::format("stored a base ({}): revision {}, {} keys, {} bytes", reason,
                          base.revision, download->reader.keys(), base.bytes));
  return true;
}

void BaseTaker::record_markers(const Catalog& catalog) {
  if (catalog.bases.empty()) return;
  const auto check = [this](const Status& status, const std::string& what) {
    if (!status.ok() && !session_.is_stopped())
      session_.monitor.log_failure("store the name of the " + what, status.message());
    return status.ok();
  };
  const AgentOptions& options = session_.options;
  const std::string& keyspace = options.client.keyspace;
  if (!keyspace.empty() && keyspace != "default" && catalog.keyspace.empty())
    check(mark_keyspace(*session_.destination, catalog, keyspace), "keyspace");
  if (!has_recorded_owner_ && has_key_changed(*session_.destination, catalog, options)) {
    session_.monitor.log(
        "warning: the key has changed. Keep the old one for the older files. The "
        "moments from its last file to the next base cannot be restored");
  }
  // The marker of an earlier agent may have other rules.
  if (!has_recorded_owner_ ||
      std::ranges::count(catalog.owners, options.name, &OwnerFile::owner) == 0)
    has_recorded_owner_ = check(record_owner(*session_.destination, catalog, options), "backup");
}

Status BaseTaker::prune(const Catalog& catalog) {
  const std::optional<Retention>& retention = session_.options.retention;
  const auto others = read_other_owners(*session_.destination, catalog, session_.options);
  if (others || others.status().code() == Code::kInvalid)
    session_.monitor.has_key_conflict = !others;
  if (!others || !retention) return others.status();
  for (const Owner& other : *others) {
    if (!reported_owners_.insert(other.name).second) continue;
    session_.monitor.log(
        fmt::format("warning: the backup '{0}' has the same destination, and keeps {1}. If it has "
                    "ended, pass --replaces {0}",
                    other.name, other.kept_text()));
  }
  const std::vector<StoredFile> obsolete = files_to_prune(catalog, *retention, *others);
  Status status = remove_files(*session_.destination, obsolete);
  if (status.ok() && !obsolete.empty())
    session_.monitor.log(fmt::format("pruned {} files", obsolete.size()));
  return status;
}

void BaseTaker::drop_damaged(Catalog* catalog) {
  Monitor& monitor = session_.monitor;
  const Result<std::vector<std::string>> damaged =
      session_.recent_files.find_damaged(*session_.destination, *catalog, session_.options.key);
  if (session_.is_stopped()) return;
  if (!damaged) return monitor.log_failure("check the stored files", damaged.status().message());
  uint64_t last_damaged = 0;
  const auto is_damaged = [&](const auto& file, uint64_t revision) {
    const bool found = std::ranges::count(*damaged, catalog->path_of(file)) != 0;
    if (found) last_damaged = std::max(last_damaged, revision);
    return found;
  };
  std::erase_if(catalog->bases, [&](const BaseFile& f) { return is_damaged(f, f.revision); });
  std::erase_if(catalog->changes, [&](const ChangeFile& f) { return is_damaged(f, f.last); });
  for (const std::string& path : *damaged) {
    if (!reported_damage_.insert(path).second) continue;
    monitor.log(fmt::format("{}/{} was damaged after it was stored: check the storage",
                            session_.destination->name(), path));
    monitor.set_base({});
    ++monitor.gaps;
  }
  // Until then, the files keep a restore from taking an older state for the newest.
  if (damaged->empty() || catalog->bases.empty() || catalog->bases.back().revision < last_damaged)
    return;
  if (Status s = session_.destination->remove(*damaged); !s.ok())
    monitor.log_failure("remove the damaged files", s.message());
}

void BaseTaker::check_catalog() {
  Monitor& monitor = session_.monitor;
  next_check_ = Clock::now() + kIdleIntervals * tick_of(session_.options);
  // Read this first, because the listing may lack the files that are stored meanwhile.
  const uint64_t stored = std::max(monitor.stored_revision.load(), monitor.base_revision.load());
  const Result<Contents> contents = read_contents(*session_.destination);
  if (session_.is_stopped()) return;
  if (!contents) return monitor.log_failure("list the backups", contents.status().message());
  Catalog catalog = contents->of(session_.cluster);
  drop_damaged(&catalog);
  record_markers(catalog);
  if (!catalog.verified.empty()) monitor.verified_time_ms = catalog.verified.back().base_time_ms;
  const Result<Chain> chain = catalog.newest_chain();
  if (last_base_ && !session_.is_base_required() && (!chain || chain->last_revision() < stored)) {
    ++monitor.gaps;
    monitor.log(fmt::format("gap: files before revision {} have disappeared from {}", stored,
                            session_.destination->name()));
    monitor.set_base({});
  }
  const Status pruned = prune(catalog);
  if (!pruned.ok() && !session_.is_stopped())
    monitor.log_failure(session_.options.retention ? "prune" : "check the keys", pruned.message());
}

}  // namespace kvstore::backup
