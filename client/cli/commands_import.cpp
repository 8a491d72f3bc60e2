// The import command, which loads an export from kvstore, Consul or etcd.
#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <vector>

#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "import_reader.hpp"
#include "json_out.hpp"
#include "progress.hpp"
#include "restore_directory.hpp"
#include "spool.hpp"
#include "value_io.hpp"

namespace kvstore::cli {
namespace {

// Limits for one batch.  Servers accept 1,000 operations and 4 MiB of JSON, or 2 MiB over gRPC,
// which needs no base64.
constexpr size_t kImportKeysMax = 1000;
constexpr uint64_t kImportBytesMax = uint64_t{5} << 19;
// Larger values are sent in separate requests.
constexpr uint64_t kImportValueBytesMax = uint64_t{1} << 20;
// A pipe with more bytes is imported as it arrives.
constexpr uint64_t kSpoolBytesMax = uint64_t{1} << 30;
// A store this far above a dump keeps its revision and history, as after an interrupted import.
// The distance covers the revisions that etcd creates after the dump.
constexpr uint64_t kEtcdRevisionGap = 1'000'000;
// The warning about flags names this many keys.
constexpr size_t kFlaggedKeysShownMax = 100;
constexpr const char* kEmptyInput =
    "the input is empty: check that the export succeeded and found keys";

// Estimates an entry's size in a request body, where keys and values are base64.
uint64_t body_bytes(const ImportEntry& entry) {
  constexpr uint64_t kFieldBytes = 128;
  return (entry.key.size() + entry.value.size()) * 4 / 3 + kFieldBytes;
}

// Writes entries in order, in batches.  In a dry run, it only checks which keys exist.
class ImportWriter {
 public:
  ImportWriter(const Options& options, client::Client& client, Io& io)
      : client_(client),
        keep_existing_(options.keep_existing),
        dry_run_(options.dry_run),
        deletes_(options.deletes_keys),
        preview_(options.format == Format::kTable ? &io.out : nullptr) {}

  // Returns false on error.
  bool add(ImportEntry& entry) {
    if (dry_run_) std::string().swap(entry.value);  // also releases its memory
    const uint64_t bytes = body_bytes(entry);
    const bool is_full = puts_.size() == kImportKeysMax || bytes_ + bytes > kImportBytesMax;
    if (is_full && !flush()) return false;
    if (entry.value.size() > kImportValueBytesMax) return flush() && put(entry);
    bytes_ += bytes;
    last_ = entry.number;
    puts_.push_back(deletes_ ? client::Operation::del(std::move(entry.key))
                             : client::Operation::put(std::move(entry.key), std::move(entry.value),
                                                      {0, entry.ttl}));
    puts_.back().condition.absent = keep_existing_;
    return true;
  }

  bool flush() {
    if (puts_.empty()) return true;
    const auto done = dry_run_ ? look_up() : client_.batch(puts_);
    if (!done) return fail_with(done.error());
    for (size_t i = 0; i < puts_.size(); ++i) {
      const client::OperationResult& result = done->results[i];
      const bool has_run = !result.error || result.error->kind == client::ErrorKind::kNotFound;
      if (dry_run_ && has_run) {
        preview(puts_[i].range.key, /*exists=*/!result.items.empty());
      } else if (deletes_ && has_run) {
        written_ += result.count;
      } else if (!count(puts_[i].range.key, result.error)) {
        return false;
      }
    }
    done_ = last_;
    bytes_ = 0;
    puts_.clear();
    return true;
  }

  // Sends the following entries to another keyspace.
  bool reconnect(const client::ClientOptions& options) {
    if (!flush()) return false;
    auto created = client::Client::create(options);
    if (!created) return fail_with(created.error());
    client_ = std::move(*created);
    return true;
  }

  // Raises the cluster's revision to `target`, unless it is already `enough`.
  bool raise_revision(uint64_t enough, uint64_t target) {
    const auto status = client_.status();
    if (!status) return fail_with(status.error());
    if (status->revision >= enough) return true;
    client::Result<client::CompactResult> raised = client::CompactResult();
    if (!dry_run_) raised = client_.bump_revision(target);
    if (raised) {
      raised_ = target;
      return true;
    }
    client::Error error = raised.error();
    error.message = "cannot raise the revision to " + std::to_string(target) + ": " +
                    error.message + "; to import without raising it, pass --revision 1";
    return fail_with(std::move(error));
  }

  // Returns false.
  bool fail_with(client::Error error) {
    error.request = {};  // the user retries the import, not a single request
    error_ = std::move(error);
    return false;
  }

  uint64_t raised() const { return raised_; }  // the new revision, or 0
  uint64_t done() const { return done_; }      // the number of the last completed entry
  uint64_t written() const { return written_; }
  uint64_t kept() const { return kept_; }
  const std::optional<client::Error>& error() const { return error_; }

 private:
  client::Result<client::BatchResult> look_up() {
    std::vector<client::Operation> gets;
    for (const client::Operation& put : puts_) {
      gets.push_back(client::Operation::get(put.range.key));
      gets.back().keys_only = true;
    }
    return client_.batch(gets);
  }

  void preview(const std::string& key, bool exists) {
    if (exists || !deletes_) ++(exists && keep_existing_ ? kept_ : written_);
    const char* action = !exists ? "create " : keep_existing_ ? "keep   " : "replace";
    if (deletes_) action = exists ? "delete " : "absent ";
    if (preview_ != nullptr) *preview_ << action << "  " << escape(key) << '\n';
  }

  bool put(const ImportEntry& entry) {
    const auto result =
        client_.put(entry.key, entry.value, {std::nullopt, keep_existing_}, {0, entry.ttl});
    if (!count(entry.key, result ? std::nullopt : std::optional(result.error()))) return false;
    done_ = entry.number;
    return true;
  }

  bool count(const std::string& key, const std::optional<client::Error>& error) {
    if (!error) {
      ++written_;
    } else if (keep_existing_ && error->kind == client::ErrorKind::kConditionFailed) {
      ++kept_;
    } else {
      client::Error named = *error;
      named.message = "key '" + key + "': " + named.message;
      return fail_with(std::move(named));
    }
    return true;
  }

  client::Client& client_;
  const bool keep_existing_, dry_run_, deletes_;
  std::ostream* const preview_;  // gets the keys of a dry run; may be null
  std::vector<client::Operation> puts_;
  uint64_t bytes_ = 0;  // encoded size of puts_
  uint64_t last_ = 0;   // the number of the last entry in puts_
  uint64_t done_ = 0, written_ = 0, kept_ = 0, raised_ = 0;
  std::optional<client::Error> error_;
};

class Import {
 public:
  Import(const Options& options, client::Client& client, Io& io)
      : options_(options),
        io_(io),
        writer_(options, client, io),
        rules_{.allow_partial = options.force,
               .allow_keys_only = options.list.keys_only || options.deletes_keys,
               .is_key_list = options.deletes_keys,
               .needs_sessions = options.excluded_prefixes.empty()} {}

  int run() {
    if (options_.file == "-") return import_stream(io_.in);
    std::ifstream file;
    if (Status s = open_input_file(options_.file, &file); !s.ok())
      return fail_locally(options_, io_, s.message());
    std::error_code status;
    if (!std::filesystem::is_regular_file(options_.file, status)) return import_stream(file);
    const uint64_t bytes = std::filesystem::file_size(options_.file, status);
    if (auto error = check(file, bytes)) return fail_locally(options_, io_, *error);
    file.clear();
    file.seekg(0);
    return write(file, bytes);
  }

 private:
  int import_stream(std::istream& source) {
    Spool spool(source);
    std::istream in(&spool);
    if (const Status stored = spool.fill(kSpoolBytesMax); !stored.ok()) {
      io_.err << "The input is imported without being checked first: " << stored.message() << '\n';
      return write(in, 0);
    }
    if (auto error = check(in, spool.bytes())) return fail_locally(options_, io_, *error);
    in.clear();
    spool.rewind();
    return write(in, spool.bytes());
  }

  bool is_excluded(const ImportEntry& entry) const {
    return std::ranges::any_of(options_.excluded_prefixes,
                               [&](const auto& prefix) { return entry.key.starts_with(prefix); });
  }

  // --keyspace copies one keyspace into another.  The variable may be set for other commands.
  std::optional<std::string> check_keyspace(const ImportEntry& entry) {
    if (options_.keyspace.empty() || entry.keyspace.empty()) return std::nullopt;
    if (source_keyspace_.empty()) source_keyspace_ = entry.keyspace;
    if (entry.keyspace != source_keyspace_)
      return "it has several keyspaces: omit --keyspace and KVSTORE_KEYSPACE, or export only one";
    const char* variable = std::getenv("KVSTORE_KEYSPACE");
    if (entry.keyspace == options_.keyspace || variable == nullptr || variable != options_.keyspace)
      return std::nullopt;
    return "its keys are from the keyspace '" + entry.keyspace + "', but KVSTORE_KEYSPACE is '" +
           options_.keyspace + "': unset the variable";
  }

  // Without --keyspace, an entry goes to the keyspace that it names.
  bool follow_keyspace(const ImportEntry& entry) {
    if (!options_.keyspace.empty() || entry.keyspace == target_keyspace_) return true;
    client::ClientOptions target = options_.client_options();
    target.keyspace = target_keyspace_ = entry.keyspace;
    return writer_.reconnect(target);
  }

  std::optional<std::string> check_count(uint64_t entries) const {
    if (entries == 0) return kEmptyInput;
    if (options_.skip <= entries) return std::nullopt;
    return "--skip " + std::to_string(options_.skip) +
           " is beyond the last entry, which is number " + std::to_string(entries);
  }

  // Validates the whole file first, so that an invalid file changes nothing.
  std::optional<std::string> check(std::istream& in, uint64_t bytes) {
    Progress progress(io_, "checking", bytes, "bytes");
    ImportReader reader(in, rules_);
    auto error = reader.read([&](const ImportEntry& entry) {
      progress.update(reader.bytes());
      return !(misdirection_ = check_keyspace(entry));
    });
    if (!error) error = misdirection_;
    if (!error) error = check_count(reader.entries());
    const std::string name = options_.file == "-" ? "standard input" : options_.file;
    if (error && !options_.deletes_keys && name.ends_with(".deleted"))
      *error += "; to delete the keys that 'mirror rejoin' has listed, pass --delete";
    if (error) return name + ": " + *error + "; nothing was written";
    etcd_revision_ = reader.etcd_revision();
    return std::nullopt;
  }

  // Otherwise a key could get a revision that a client of etcd still holds for an older value, and
  // that client's comparison would succeed.
  bool raise_revision(uint64_t etcd_revision) {
    if (const uint64_t wanted = options_.revision; wanted != 0)
      return wanted == 1 || writer_.raise_revision(wanted, wanted);
    if (etcd_revision == 0 || options_.deletes_keys) return true;
    const Result<uint64_t> target = new_revision(options_, etcd_revision);
    if (target) return writer_.raise_revision(etcd_revision + kEtcdRevisionGap, *target);
    return writer_.fail_with(local_error("the dump's revision " + std::to_string(etcd_revision) +
                                         " is too high: pass --revision 1 to ignore it"));
  }

  // bytes: 0 if unknown.
  int write(std::istream& in, uint64_t bytes) {
    Io io = options_.dry_run ? printing(io_) : io_;
    Progress progress(io, "import", bytes, "bytes");
    ImportReader reader(in, rules_);
    auto problem = reader.read([&](ImportEntry& entry) {
      progress.update(reader.bytes(), std::to_string(writer_.done()) + " entries done");
      if (entry.number <= options_.skip) return true;
      if ((misdirection_ = check_keyspace(entry)) || !follow_keyspace(entry)) return false;
      if (entry.number == options_.skip + 1 &&
          !raise_revision(std::max(etcd_revision_, reader.etcd_revision())))
        return false;
      if (is_excluded(entry)) {
        ++excluded_;
        return true;
      }
      if (entry.lease != 0 && !options_.deletes_keys) {
        ++leased_;
        return true;
      }
      if (entry.flags != 0 && ++flagged_ <= kFlaggedKeysShownMax)
        flagged_keys_.push_back(entry.key);
      return writer_.add(entry);
    });
    if (!problem) problem = misdirection_;
    if (!problem && !writer_.error()) problem = check_count(reader.entries());
    const bool all = !writer_.error() && !problem && writer_.flush();
    progress.finish();
    if (writer_.raised() != 0 && options_.dry_run) {
      io_.err << "The revision would be raised to " << writer_.raised()
              << ", which discards the history\n";
    } else if (writer_.raised() != 0) {
      io_.err << "The revision was raised to " << writer_.raised()
              << ", which discarded the history: older revisions cannot be read or watched\n";
    }
    if (all && reader.exported() != 0 && reader.exported() != reader.entries()) {
      io_.err << "Lines were removed or added: the export had "
              << count_text(reader.exported(), "key") << ", and the input has " << reader.entries()
              << '\n';
    }
    if (all) return report();
    const client::Error error = writer_.error() ? *writer_.error() : local_error(*problem);
    const int code = fail(options_, io_, error);
    if (options_.dry_run || options_.skip > reader.entries()) return code;
    if (const uint64_t done = std::max(writer_.done(), options_.skip); done != 0) {
      io_.err << "Entries done: " << done << ". To resume, run it again with --skip " << done
              << '\n';
    }
    return code;
  }

  int report() {
    const char* verb = options_.deletes_keys ? "deleted" : "written";
    if (options_.format == Format::kJson) {
      Json document = {{verb, writer_.written()}, {"kept", writer_.kept()}, {"leased", leased_}};
      if (!options_.excluded_prefixes.empty()) document["excluded"] = excluded_;
      if (options_.dry_run) document["dry_run"] = true;
      print_json(document, io_.out);
    } else {
      if (options_.dry_run) {
        io_.out << "Dry run: " << count_text(writer_.written(), "key") << " would be " << verb;
      } else {
        io_.out << "OK " << count_text(writer_.written(), "key", io_.out_is_terminal) << ' '
                << verb;
      }
      if (options_.keep_existing) io_.out << ", " << writer_.kept() << " kept";
      if (!options_.excluded_prefixes.empty()) io_.out << ", " << excluded_ << " excluded";
      io_.out << '\n';
    }
    if (leased_ == 1 && io_.progress) {
      io_.err << "1 key was skipped: it belongs to a lease in the source cluster\n";
    } else if (leased_ != 0) {
      io_.err << leased_ << " keys were skipped: they belong to leases in the source cluster\n";
    }
    if (flagged_ != 0)
      io_.err << count_text(flagged_, "key", io_.progress)
              << " had flags, which were not imported\n";
    for (const std::string& key : flagged_keys_) io_.err << "  " << escape(key) << '\n';
    if (flagged_ > flagged_keys_.size())
      io_.err << "  and " << flagged_ - flagged_keys_.size() << " more\n";
    return kExitDone;
  }

  const Options& options_;
  Io& io_;
  ImportWriter writer_;
  const ImportReader::Rules rules_;
  uint64_t leased_ = 0, excluded_ = 0, flagged_ = 0, etcd_revision_ = 0;
  std::vector<std::string> flagged_keys_;
  std::string source_keyspace_, target_keyspace_;
  std::optional<std::string> misdirection_;  // from check_keyspace()
};

int run_import(const Options& options, client::Client& client, Io& io) {
  return Import(options, client, io).run();
}

}  // namespace

void add_import_command(CLI::App& app, Options& options) {
  CLI::App& command = add_command(app, options, "import", run_import,
                                  "Import keys exported from kvstore, Consul or etcd");
  command
      .add_option("FILE", options.file,
                  "Output of export, of Consul's GET /v1/kv/?recurse, or of etcdctl get --prefix "
                  "\"\" -w json; - reads standard input")
      ->required()
      ->type_name("PATH");
  command.add_flag("--keep-existing", options.keep_existing, "Do not overwrite existing keys");
  command
      .add_option("--exclude-prefix", options.excluded_prefixes,
                  "Leave out the keys with this prefix; can be repeated")
      ->allow_extra_args(false)
      ->check(non_empty("prefix"))
      ->type_name("PREFIX");
  command.add_flag("--dry-run", options.dry_run,
                   "Only check the input, and show which keys would be written");
  command.add_flag("--allow-partial", options.force,
                   "Accept an export without its last line, or an etcd dump made with --limit");
  command.add_flag("--keys-only", options.list.keys_only,
                   "Accept an etcd dump in which no key has a value, and write empty values");
  add_number(command, "--revision", options.revision,
             "First raise the cluster's revision to at least N, which discards the history; 1 "
             "leaves it unchanged (default: far above the revision of an etcd dump)");
  command
      .add_flag("--delete", options.deletes_keys,
                "Delete the keys of a list without values, such as FILE.deleted of 'mirror rejoin'")
      ->excludes("--keep-existing")
      ->excludes("--revision");
  add_number(command, "--skip", options.skip,
             "Skip the first N entries, to resume an interrupted import")
      ->capture_default_str();
}

}  // namespace kvstore::cli
