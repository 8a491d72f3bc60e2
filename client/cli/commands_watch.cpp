// The watch command.
#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"

namespace kvstore::cli {
namespace {

bool is_put(const client::Change& change) {
  return change.kind == client::ChangeKind::kPut;
}

// Prints one document per line, so that programs can parse the output incrementally.
void print_json_line(const client::Change& change, Io& io) {
  Json line = {{"type", is_put(change) ? "put" : "delete"}, {"revision", change.revision}};
  if (is_put(change)) {
    line.update(item_document(change.item, true));
  } else {
    add_key(line, change.item.key);
  }
  if (change.prev) line["prev"] = item_document(*change.prev, true);
  if (change.time_ms != 0) line["time_ms"] = change.time_ms;
  if (!change.user.empty()) line["user"] = change.user;
  if (change.user_id != 0) line["user_id"] = change.user_id;
  if (change.expired) line["expired"] = true;
  if (change.more) line["more"] = true;
  io.out << escape_json(line.dump(-1, ' ', false, Json::error_handler_t::replace)) << '\n';
}

std::string shown(const client::Item& item) {
  if (item.value_omitted) return "(" + std::to_string(item.value_bytes) + " bytes)";
  return shorten(item.value, kValueColumns);
}

// Has milliseconds, so that a restore can stop between two changes of the same second.
std::string change_time_text(uint64_t time_ms) {
  if (time_ms == 0) return "(no time)";
  std::string text = utc_text(static_cast<std::time_t>(time_ms / 1000));
  return text.insert(text.size() - 1, "." + std::to_string(1000 + time_ms % 1000).substr(1));
}

std::string author_text(const client::Change& change) {
  if (change.expired) return "(expired)";
  if (!change.user.empty()) return escape(change.user);
  if (change.user_id != 0) return "(deleted user " + std::to_string(change.user_id) + ")";
  return "-";
}

void print_text_line(const client::Change& change, bool with_origin, Io& io) {
  const Colour colour = is_put(change) ? Colour::kGood : Colour::kBad;
  io.out << change.revision << "  ";
  if (with_origin)
    io.out << change_time_text(change.time_ms) << "  " << author_text(change) << "  ";
  io.out << paint({is_put(change) ? "put   " : "delete", colour}, io.colours) << "  "
         << paint({escape(change.item.key), Colour::kStrong}, io.colours);
  if (is_put(change)) io.out << "  " << shown(change.item);
  if (change.prev) io.out << "  (was " << shown(*change.prev) << ")";
  io.out << '\n';
}

int run_watch(const Options& options, client::Client& client, Io& io) {
  client::WatchOptions watch = options.watch;
  watch.key = options.key;
  uint64_t count = 0;
  const auto ended = client.watch(watch, [&](const client::Change& change) {
    if (options.format == Format::kJson) {
      print_json_line(change, io);
    } else {
      print_text_line(change, watch.with_origin, io);
    }
    // Flush, so that the reader of a pipe sees each change immediately.
    io.out.flush();
    return io.out.good() && ++count != options.count;
  });
  return ended ? kExitDone : fail(options, io, ended.error());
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
}

}  // namespace kvstore::cli
