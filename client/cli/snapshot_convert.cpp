#include "snapshot_convert.hpp"

#include <fmt/format.h>

#include "common/durable_output.hpp"
#include "credentials.hpp"
#include "display.hpp"
#include "etcd/scratch_state.hpp"
#include "etcd/snapshot_writer.hpp"
#include "etcd_snapshot.hpp"
#include "json_out.hpp"

namespace kvstore::cli {
namespace {

// Returns an empty string if no password was given.
Result<std::string> read_root_hash(const Options& options, Io& io) {
  if (options.auth.new_password_file.empty()) return std::string();
  const client::Result<std::string> password = read_secret(options.auth.new_password_file, io);
  return password ? etcd::hash_password(*password) : invalid(password.error().message);
}

Status load_pairs(const Options& options, const seal::KeyPtr& key, Io& io,
                  etcd::ScratchState* state) {
  Result<SnapshotInput> input = SnapshotInput::open(options, key, io);
  if (Status s = input ? state->open() : input.status(); !s.ok()) return s;
  if (input->is_etcd()) {
    Result<etcd::State> loaded = load_etcd_file(options, *input, io);
    const auto put = [&](auto... pair) { return state->put(pair...); };
    return input->named(loaded ? loaded->for_each_pair(put) : loaded.status());
  }
  if (key && !options.allows_plaintext) {
    return invalid(
        "etcd has no encryption, so the output and a temporary file would have the values as "
        "plaintext: pass --allow-plaintext to accept that");
  }
  wire::SnapshotFileReader reader([&](std::span<const wire::SnapshotPair> pairs) {
    for (const wire::SnapshotPair& pair : pairs) {
      if (Status s = state->put(pair.table, pair.key, pair.value); !s.ok()) return s;
    }
    return Status();
  });
  Progress progress(io, options.title());
  if (Status s = input->read(key, &progress, &reader); !s.ok()) return s;
  const Status known = reader.check_feature_level();
  return input->named(known.ok() ? state->upgrade() : known);
}

Result<etcd::ExportReport> write_for_etcd(const Options& options, const seal::KeyPtr& key, Io& io,
                                          tools::ByteSink sink) {
  const Result<std::string> root_hash = read_root_hash(options, io);
  if (!root_hash) return root_hash.status();
  etcd::ScratchState state;
  if (Status s = load_pairs(options, key, io, &state); !s.ok()) return s;
  Progress progress(io, options.title(), 0, "steps");
  uint64_t steps = 0;
  const auto on_step = [&] {
    progress.update(++steps);
    return Status();
  };
  etcd::Export database(&state, {*root_hash, on_step});
  Result<etcd::ExportReport> report = database.prepare();
  if (!report) return report;
  if (report->locks_root_out) {
    return invalid(
        "auth is on, and root could not log in to etcd, which has neither yescrypt password hashes "
        "nor service keys: pass root's password, or a new one, with --root-password-file");
  }
  const Result<uint64_t> bytes = etcd::write_snapshot(&database, sink);
  if (!bytes) return bytes.status();
  report->bytes = *bytes;
  return report;
}

void print_conversion(const Options& options, const etcd::ExportReport& report, Io& io) {
  const char* const auth = report.is_auth_on ? "on" : "off";
  if (options.format == Format::kJson) {
    print_json({{"path", options.output},
                {"revision", report.revision},
                {"compacted_revision", report.compacted_revision},
                {"keys", report.keys},
                {"leases", report.leases},
                {"users", report.users},
                {"roles", report.roles},
                {"auth", auth},
                {"bytes", report.bytes},
                {"warnings", report.warnings}},
               io.out);
    return;
  }
  io.out << fmt::format("OK revision {}, {}, {}, {}, auth {}, {} for etcd in {}\n", report.revision,
                        count_text(report.keys, "key", io.out_is_terminal),
                        count_text(report.leases, "lease", io.out_is_terminal),
                        count_text(report.users, "user", io.out_is_terminal), auth,
                        format_bytes(report.bytes), escape(options.output));
}

}  // namespace

Status convert_to_etcd(const Options& options, const seal::KeyPtr& key, Io& io) {
  const bool to_file = options.output != "-";
  tools::DurableOutput file(options.output);
  if (Status s = to_file ? file.open() : Status(); !s.ok()) return s;
  const Result<etcd::ExportReport> report = write_for_etcd(options, key, io, [&](Bytes piece) {
    if (to_file) return file.write(piece);
    return io.out << piece ? Status() : Status(Code::kIo, "cannot write to standard output");
  });
  if (!report) return report.status();
  if (Status s = to_file ? file.commit(options.force) : Status(); !s.ok()) return s;
  for (const std::string& warning : report->warnings)
    io.err << "kvstore-client: warning: " << escape(warning) << '\n';
  if (to_file) print_conversion(options, *report, io);
  return Status();
}

}  // namespace kvstore::cli
