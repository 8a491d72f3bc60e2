// watch and history, which print future and past changes.
#include <cstring>

#include <kvstore/sdk/text/base64.hpp>

#include <unistd.h>

#include "backup/catalog.hpp"
#include "child_process.hpp"
#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "scratch_value.hpp"

namespace kvstore::cli {
namespace {

bool is_put(const client::Change& change) {
  return change.kind == client::ChangeKind::kPut;
}

Json change_document(const client::Change& change, bool with_values) {
  Json line = {{"type", is_put(change) ? "put" : "delete"}, {"revision", change.revision}};
  if (is_put(change)) {
    line.update(item_document(change.item, with_values));
  } else {
    add_key(line, change.item.key);
  }
  if (change.prev) line["prev"] = item_document(*change.prev, with_values);
  if (change.time_ms != 0) line["time_ms"] = change.time_ms;
  if (!change.user.empty()) line["user"] = change.user;
  if (change.user_id != 0) line["user_id"] = change.user_id;
  if (change.expired) line["expired"] = true;
  if (change.more) line["more"] = true;
  return line;
}

// Has milliseconds, so that a restore can stop between two changes of the same second.
std::string change_time_text(uint64_t time_ms) {
  return time_ms == 0 ? "(no time)" : backup::time_text(time_ms);
}

std::string author_text(const client::Change& change) {
  if (change.expired) return "(expired)";
  if (!change.user.empty()) return escape(change.user);
  if (change.user_id != 0) return "(deleted user " + std::to_string(change.user_id) + ")";
  return "-";
}

void print_change(const Options& options, const client::Change& change, Io& io) {
  const bool with_values = !options.history.keys_only;
  if (options.format == Format::kJson)
    return print_json_line(change_document(change, with_values), io.out);
  const Colour colour = is_put(change) ? Colour::kGood : Colour::kBad;
  io.out << change.revision << "  ";
  if (options.watch.with_origin)
    io.out << change_time_text(change.time_ms) << "  " << author_text(change) << "  ";
  io.out << paint({is_put(change) ? "put   " : "delete", colour}, io.colours) << "  "
         << paint({escape(change.item.key, io.out_is_terminal), Colour::kStrong}, io.colours);
  if (is_put(change) && with_values)
    io.out << "  " << value_summary(change.item, io.out_is_terminal);
  if (change.prev) io.out << "  (was " << value_summary(*change.prev, io.out_is_terminal) << ")";
  io.out << '\n';
}

std::vector<std::string> variables_of(const client::Change& change) {
  const std::string& key = change.item.key;
  // A variable ends at a null byte, and would then name another key.
  return {"KVSTORE_WATCH_KEY=" + (key.find('\0') == std::string::npos ? key : ""),
          "KVSTORE_WATCH_KEY_BASE64=" + sdk::base64_encode(key),
          "KVSTORE_WATCH_REVISION=" + std::to_string(change.revision),
          std::string("KVSTORE_WATCH_TYPE=") + (is_put(change) ? "put" : "delete")};
}

// Runs the user's command for one change, and returns its exit code.
int run_for_change(const Options& options, const client::Change& change, client::Client& client,
                   Io& io) {
  auto input = tools::ScratchFile::create_in_memory();
  if (!input) return fail_locally(options, io, input.status().message());
  if (const auto error = append_value(client, change.item, change.revision, &*input))
    return fail(options, io, *error);
  ::lseek(input->fd(), 0, SEEK_SET);
  sigset_t mask;
  ::sigemptyset(&mask);
  ChildProcess child;
  const std::string& program = options.command_line.front();
  if (const int error =
          child.start(options.command_line, variables_of(change), mask, input->fd())) {
    fail_locally(options, io, program + ": " + std::strerror(error));
    return start_failure_code(error);
  }
  const int code = child.wait();
  if (code != 0) {
    fail_locally(options, io,
                 program + " exited with " + std::to_string(code) +
                     ": to try again, pass --from-revision " + std::to_string(change.revision));
  }
  return code;
}

int run_watch(const Options& options, client::Client& client, Io& io) {
  client::WatchOptions watch = options.watch;
  watch.key = options.key;
  // A table shows only their size, and a command gets them through a file.
  watch.with_large_values = options.format == Format::kJson;
  uint64_t count = 0;
  int code = kExitDone;
  const auto ended = client.watch(watch, [&](const client::Change& change) {
    if (options.command_line.empty()) {
      print_change(options, change, io);
    } else {
      code = run_for_change(options, change, client, io);
    }
    // Flush, so that the reader of a pipe sees each change immediately.
    io.out.flush();
    return code == kExitDone && io.out.good() && ++count != options.count;
  });
  return ended ? code : fail(options, io, ended.error());
}

int run_history(const Options& options, client::Client& client, Io& io) {
  client::HistoryOptions history = options.history;
  history.with_large_values = options.format == Format::kJson;
  const auto result = client.history(options.range(), history, [&](const client::Change& change) {
    print_change(options, change, io);
    return io.out.good();
  });
  if (!result) return fail(options, io, result.error());
  if (!io.out.flush()) return kExitDone;  // run() reports it
  if (result->count == 0) {
    io.err << "no changes\n";
    suggest_prefix(options, io);
  }
  if (result->more) {
    io.err << "there may be older changes: raise --limit\n";
  } else if (result->oldest_revision > 1 && options.history.from_revision == 0) {
    io.err << "the history before revision " << result->oldest_revision << " has been compacted\n";
  }
  return result->count == 0 ? kExitNotFound : kExitDone;
}

}  // namespace

void add_watch_command(CLI::App& app, Options& options) {
  client::WatchOptions& watch = options.watch;
  CLI::App& command = add_command(app, options, "watch", run_watch,
                                  "Print changes as they happen, until interrupted");
  CLI::Option* key = command.add_option("KEY", options.key, "Watch only this key");
  key->type_name("");
  command.add_option("--prefix", watch.prefix, "Watch keys with this prefix (default: all keys)")
      ->excludes(key);
  add_number(command, "--from-revision", watch.from_revision,
             "Start at this revision; 0: new changes only")
      ->capture_default_str();
  command.add_flag("--prev", watch.with_prev, "Also print the previous value");
  command.add_flag("--origin", watch.with_origin,
                   "Also print the time and the user of each change");
  add_number(command, "--count", options.count, "Exit after N changes; 0: no limit")
      ->capture_default_str();
  add_command_line(command, "After KEY or --prefix, and --: run this for each change");
  command.footer(
      "The command reads the new value from standard input.  Its environment has "
      "KVSTORE_WATCH_TYPE\n"
      "(put or delete), KVSTORE_WATCH_KEY, KVSTORE_WATCH_KEY_BASE64 and KVSTORE_WATCH_REVISION.\n"
      "If it fails, the watch ends with its exit code.\n\n" +
      app.get_footer());
  command.callback([&options, key] {
    if (options.command_line.empty()) return;
    require(key->empty() || !options.key.empty(), "KEY is empty: for all keys, use --prefix ''");
    require(!options.watch.with_prev && !options.watch.with_origin,
            "--prev and --origin cannot be combined with a COMMAND");
    options.format = Format::kTable;  // standard output belongs to the command
  });
}

void add_history_command(CLI::App& app, Options& options) {
  client::HistoryOptions& history = options.history;
  CLI::App& command = add_command(app, options, "history", run_history,
                                  "Show past changes with their time and user, newest first");
  add_key_or_prefix(command, options, "Show keys with this prefix (default: all keys)");
  add_number(command, "--limit", history.limit, "Maximum number of changes; 0: no limit")
      ->capture_default_str();
  add_number(command, "--revision", history.revision, "The newest revision to show");
  add_number(command, "--from-revision", history.from_revision, "The oldest revision to show");
  command.add_flag("--prev", history.with_prev, "Also print the previous value");
  command.add_flag("--keys-only", history.keys_only, "Omit the values")->excludes("--prev");
  add_consistency(command, options);
  command.callback([&options] {
    require(
        options.history.revision == 0 || options.history.from_revision <= options.history.revision,
        "--from-revision is above --revision");
    options.history.consistency = options.read.consistency;
    options.watch.with_origin = true;
  });
}

}  // namespace kvstore::cli
