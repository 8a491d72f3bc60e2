#include "runtime/restore_file.hpp"

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <list>

#include <fcntl.h>
#include <fmt/format.h>
#include <nlohmann/json.hpp>
#include <unistd.h>

#include "base/log.hpp"
#include "kv/auth/records.hpp"
#include "kv/records/system_records.hpp"
#include "runtime/auth/tokens.hpp"
#include "runtime/durable_file.hpp"
#include "runtime/restore_pairs.hpp"
#include "seal/sealed_file.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr size_t kPieceBytes = 256 << 10;

// Adds the file name and the remedy to an error.
Status with_path(const std::string& path, const Status& why) {
  if (why.code() != Code::kCorrupt && why.code() != Code::kUnsupported) return why;
  // Not kCorrupt, because this node's own data is intact.
  return {Code::kInvalid, fmt::format("{} cannot be restored: {}; replace it using kvstore-client "
                                      "snapshot restore --force, or remove it",
                                      path, why.message())};
}

// Feeds the whole file to the reader, or only the header if `whole` is false.
Status read_file(const RestoreFile& file, int fd, bool whole, wire::SnapshotFileReader* reader) {
  seal::FileReader decrypter(file.key, "encryption.restore_key");
  bool is_readers_error = false;
  const auto feed = [&](Bytes plaintext) {
    Status fed = reader->feed(plaintext);
    is_readers_error = !fed.ok();
    return fed;
  };
  std::string piece(kPieceBytes, '\0');
  while (whole || reader->header() == nullptr) {
    const ssize_t n = ::read(fd, piece.data(), piece.size());
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return io_error("cannot read", file.path);
    const Bytes got = Bytes(piece).substr(0, static_cast<size_t>(n));
    const Status taken = n == 0 ? decrypter.finish(feed) : decrypter.feed(got, feed);
    if (taken.code() == Code::kInvalid && !is_readers_error) {
      return invalid(file.path + ": " + taken.message());
    }
    if (!taken.ok()) return with_path(file.path, taken);
    if (n == 0) return with_path(file.path, reader->finish());
  }
  return Status();
}

// The revision that restore.json names for this file.
Result<uint64_t> planned_revision(const std::string& data_dir, const RestoreFile& file) {
  const std::string path = data_dir + "/" + wire::kRestorePlanName;
  std::ifstream in(path);
  if (!in && errno == ENOENT) return file.header.revision + wire::kRevisionGap;
  const nlohmann::json plan = nlohmann::json::parse(in, nullptr, /*allow_exceptions=*/false);
  const bool valid = plan.is_object() && plan.value("file", nlohmann::json()) == file.fingerprint &&
                     plan.value("revision", nlohmann::json()).is_number_unsigned();
  const uint64_t revision = valid ? plan["revision"].get<uint64_t>() : 0;
  const uint64_t saved = file.header.revision;
  if (valid && revision >= saved && revision <= std::max(saved, kv::kBumpRevisionMax))
    return revision;
  return Status(Code::kInvalid,
                fmt::format("{} does not belong to {}: run kvstore-client snapshot restore --force "
                            "again",
                            path, file.path));
}

// Returns the machine record with its revision raised, as BumpRevision would do.
Result<std::string> bump_machine(Bytes encoded, uint64_t revision) {
  Result<kv::MachineRecord> machine = kv::decode_machine(encoded);
  if (!machine) return machine.status();
  if (revision > machine->revision) {
    machine->revision = revision;
    machine->compact(revision, /*watchable=*/false);
  }
  return kv::encode_machine(*machine);
}

// Writes the pairs to the plugin. Raises the revision, and draws a new session secret.
Status put_renewed(plugin::Restore* restore, uint64_t revision,
                   std::span<const wire::SnapshotPair> pairs) {
  std::vector<wire::SnapshotPair> changed(pairs.begin(), pairs.end());
  std::list<std::string> values;
  for (wire::SnapshotPair& pair : changed) {
    const bool is_machine = pair.key == kv::kMachineKey;
    if (pair.table != kv::kTableSystem || (!is_machine && pair.key != kv::auth::kSettingsKey))
      continue;
    const Result<std::string> value =
        is_machine
            ? bump_machine(pair.value, revision)
            : kv::auth::with_session_secret(pair.value, secure_random(kv::auth::kSecretBytes));
    if (!value) return value.status();
    pair.value = values.emplace_back(*value);
  }
  return put_pairs(restore, changed);
}

Status holds_data(const std::string& what) {
  return {Code::kInvalid,
          fmt::format("the {} already contains data that is not from an earlier attempt to restore "
                      "this file: restore into an empty data directory",
                      what)};
}

}  // namespace

Result<std::optional<RestoreFile>> find_restore_file(const std::string& data_dir,
                                                     const IdentityFile* known, bool bootstrap,
                                                     seal::KeyPtr key) {
  RestoreFile found;
  found.key = std::move(key);
  found.path = data_dir + "/" + wire::kRestoreFileName;
  File file(::open(found.path.c_str(), O_RDONLY | O_CLOEXEC));
  if (file.fd < 0 && errno == ENOENT) return std::optional<RestoreFile>();
  if (file.fd < 0) return io_error("cannot read", found.path);
  wire::SnapshotFileReader reader;
  const bool first_start = known == nullptr;
  const Status read = read_file(found, file.fd, first_start && bootstrap, &reader);
  if (!first_start) {
    const bool used = read.ok() && known->restored_file == reader.fingerprint();
    if (!used) {
      return Status(Code::kInvalid,
                    fmt::format("{} is waiting to be restored, but {} already belongs to a "
                                "cluster: remove the file, or restore into an empty data directory",
                                found.path, data_dir));
    }
    if (Status s = remove_restore_file(data_dir); !s.ok()) return s;
    return std::optional<RestoreFile>();
  }
  if (!bootstrap) {
    return Status(Code::kInvalid,
                  fmt::format("{} is waiting to be restored: start with --bootstrap to create a "
                              "new cluster from it, or remove the file",
                              found.path));
  }
  if (!read.ok()) return read;
  if (Status s = reader.check_feature_level(); !s.ok()) return with_path(found.path, s);
  found.header = *reader.header();
  found.fingerprint = reader.fingerprint();
  const Result<uint64_t> revision = planned_revision(data_dir, found);
  if (!revision) return revision.status();
  found.revision = *revision;
  return std::optional<RestoreFile>(std::move(found));
}

Status check_restorable(const RestoreFile& file, const plugin::LogStore& log,
                        plugin::StateStore* state) {
  const raft::LogId last = file.header.last;
  Result<std::unique_ptr<kv::View>> view = state->open_view();
  if (!view) return view.status();
  Result<kv::AppliedMark> mark = (*view)->applied();
  if (!mark) return mark.status();
  const raft::LogId applied{{mark->term}, {mark->index}};
  if (mark->index != 0 && applied != last) return holds_data("state");
  Result<kvs_log_state> found = log.state();
  if (!found) return found.status();
  const raft::LogId base{{found->base.term}, {found->base.index}};
  const bool empty = found->last.index == found->base.index;
  if (!empty || (found->base.index != 0 && base != last)) return holds_data("log");
  return Status();
}

Status restore_state(const RestoreFile& file, plugin::StateStore* state,
                     const raft::Configuration& configuration) {
  File in(::open(file.path.c_str(), O_RDONLY | O_CLOEXEC));
  if (in.fd < 0) return io_error("cannot read", file.path);
  Result<plugin::Restore> restore = state->restore();
  if (!restore) return restore.status();
  wire::SnapshotFileReader reader([&](std::span<const wire::SnapshotPair> pairs) {
    return put_renewed(&*restore, file.revision, pairs);
  });
  if (Status s = read_file(file, in.fd, /*whole=*/true, &reader); !s.ok()) return s;
  if (reader.fingerprint() != file.fingerprint) {
    return {Code::kInvalid, file.path + " was replaced while it was being read: restart the node"};
  }
  const kvs_log_id at{file.header.last.term.value, file.header.last.index.value};
  Status committed = restore->commit({at.term, at.index, configuration.encode()});
  if (committed.ok()) {
    KVS_LOG(kInfo, "restore", "restored state from {}: index={} revision={} raised to {}, keys={}",
            file.path, at.index, file.header.revision, file.revision, reader.keys());
  }
  return committed;
}

Status restore_log(const RestoreFile& file, plugin::LogStore* log) {
  const kvs_log_id base{file.header.last.term.value, file.header.last.index.value};
  if (Status s = log->reset(base); !s.ok()) return s;
  const kvs_hard_state hard{base.term, 0, base.index};
  return log->write(KVS_LOG_SET_HARD_STATE | KVS_LOG_SYNC, hard, 0, {});
}

Status remove_restore_file(const std::string& data_dir) {
  if (Status s = remove_durable_file(data_dir, wire::kRestoreFileName); !s.ok()) return s;
  return remove_durable_file(data_dir, wire::kRestorePlanName);
}

}  // namespace kvstore::node::runtime
