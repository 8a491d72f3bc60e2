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
  if (change.more) line["more"] = true;
  io.out << line.dump(-1, ' ', false, Json::error_handler_t::replace) << '\n';
}

std::string shown(const client::Item& item) {
  if (item.value_omitted) return "(" + std::to_string(item.value_bytes) + " bytes)";
  return shorten(item.value, kValueColumns);
}

void print_text_line(const client::Change& change, Io& io) {
  const Colour colour = is_put(change) ? Colour::kGood : Colour::kBad;
  io.out << change.revision << "  "
         << paint({is_put(change) ? "put   " : "delete", colour}, io.colours) << "  "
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
      print_text_line(change, io);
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
  command
      .add_option("--from-revision", watch.from_revision,
                  "Start at this revision; 0: new changes only")
      ->check(check_whole_number)
      ->type_name("N")
      ->capture_default_str();
  command.add_flag("--prev", watch.with_prev, "Also print the previous value");
  command.add_option("--count", options.count, "Exit after N changes; 0: no limit")
      ->check(check_whole_number)
      ->type_name("N")
      ->capture_default_str();
}

}  // namespace kvstore::cli
