#include "etcd_snapshot.hpp"

#include <fmt/format.h>

#include "command.hpp"
#include "data_dir/layout.hpp"
#include "display.hpp"
#include "etcd/state.hpp"
#include "json_out.hpp"
#include "progress.hpp"
#include "restore_directory.hpp"
#include "set_aside.hpp"
#include "wire/snapshot_file.hpp"

namespace kvstore::cli {

Result<etcd::State> load_etcd_file(const Options& options, const SnapshotInput& source, Io& io) {
  // A key authenticates a backup, so a file that has replaced it must not be accepted.
  if (!options.key_file.empty() && !options.from_etcd) {
    return invalid(
        "this file of etcd is not encrypted, so --key-file cannot authenticate it: "
        "pass --from-etcd to accept it");
  }
  Result<etcd::File> file = source.open_etcd();
  if (!file) return file.status();
  if (!file->is_snapshot() && options.command != "snapshot status" &&
      !options.restore.allows_outdated) {
    const Status whole =
        source.etcd_wal()
            ? etcd::check_wal(*file, *source.etcd_wal())
            : invalid(
                  "without its write-ahead log, a database lacks the newest writes of an etcd "
                  "that was killed: name its data directory");
    if (!whole.ok()) return Status(whole.code(), whole.message() + ", or pass --allow-outdated");
  }
  Progress progress(io, options.title(), 0, "steps");
  Result<etcd::State> state = etcd::State::load(std::move(*file), [&](uint64_t steps) {
    progress.update(steps);
    return Status();
  });
  progress.finish();
  if (state && state->summary().longest_key_bytes > etcd::kDefaultKeyBytesMax) {
    io.err << "kvstore-client: warning: the longest key has " << state->summary().longest_key_bytes
           << " bytes; raise limits.key_bytes_max on the servers\n";
  }
  return state;
}

namespace {

Json etcd_document(const etcd::State& state) {
  const etcd::Summary& summary = state.summary();
  return {{"source", state.file().is_snapshot() ? "etcd_snapshot" : "etcd_database"},
          {"revision", summary.revision},
          {"compacted_revision", summary.compacted_revision},
          {"keys", summary.keys},
          {"changes", summary.changes},
          {"leases", summary.leases},
          {"users", summary.users},
          {"roles", summary.roles},
          {"auth", summary.is_auth_on ? "on" : "off"},
          {"bytes", state.file().bytes()}};
}

}  // namespace

Status show_etcd_file(const Options& options, const SnapshotInput& source, Io& io) {
  const Result<etcd::State> state = load_etcd_file(options, source, io);
  if (!state) return source.named(state.status());
  if (options.format == Format::kJson) {
    print_json(etcd_document(*state), io.out);
    return Status();
  }
  const etcd::Summary& summary = state->summary();
  const auto line = [&](const char* title, const std::string& text) {
    io.out << paint({title, Colour::kStrong}, io.colours) << text << '\n';
  };
  line("source    ", state->file().is_snapshot() ? "etcd snapshot" : "etcd database");
  line("revision  ",
       fmt::format("{}, readable from {} on", summary.revision, summary.compacted_revision));
  line("keys      ", std::to_string(summary.keys));
  line("changes   ", std::to_string(summary.changes));
  line("leases    ", std::to_string(summary.leases));
  line("auth      ", fmt::format("{}, {} users, {} roles", summary.is_auth_on ? "on" : "off",
                                 summary.users, summary.roles));
  line("size      ", format_bytes(state->file().bytes()));
  return Status();
}

Status restore_etcd_file(const Options& options, const SnapshotInput& source,
                         const seal::KeyPtr& key, Io& io) {
  Result<etcd::State> state = load_etcd_file(options, source, io);
  if (!state) return source.named(state.status());
  const etcd::Summary& summary = state->summary();
  const std::filesystem::path dir = options.data_dir;
  const Result<uint64_t> revision = new_revision(options, summary.revision);
  RestoreTarget target(options);
  const Status placed =
      revision ? place_etcd_state(&*state, key, target.path(), *revision, io) : revision.status();
  if (!placed.ok()) return placed;
  if (Status s = target.commit(io); !s.ok()) return s;
  const std::string path = dir / layout::kRestoreSnapshot;
  if (options.format == Format::kJson) {
    Json document = etcd_document(*state);
    document["path"] = path;
    document["new_revision"] = *revision;
    print_json(document, io.out);
    return Status();
  }
  io.out << fmt::format("OK revision {}, {}, {}, {} from etcd in {}\n", summary.revision,
                        count_text(summary.keys, "key", io.out_is_terminal),
                        count_text(summary.leases, "lease", io.out_is_terminal),
                        count_text(summary.users, "user", io.out_is_terminal), escape(path))
         << next_step(options, *revision, kStartAfterRestore);
  if (!state->file().is_snapshot())
    io.out << "A member may have been behind, so restore each one's: the newest is used.\n";
  io.out << "If clients compact the history, give every node --compatibility etcd.\n";
  if (summary.is_auth_on) io.out << "Auth is on, with the users and passwords of etcd.\n";
  if (key) io.out << "The copy is encrypted: set encryption.restore_key to its key.\n";
  return Status();
}

}  // namespace kvstore::cli
