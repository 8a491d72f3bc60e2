// The export command, which writes keys in the format that `import` reads.
#include <filesystem>
#include <sstream>

#include <fmt/format.h>

#include "command.hpp"
#include "common/durable_output.hpp"
#include "exit_code.hpp"
#include "export_lines.hpp"
#include "progress.hpp"

namespace kvstore::cli {
namespace {

// Calls `on_key` after each key.  It returns false to stop.
client::Result<client::ListResult> export_range(const Options& options, client::Client& client,
                                                Io io, std::ostream& out,
                                                const std::function<bool()>& on_key) {
  Progress progress(io, "export", 0, "keys");
  ExportWriter writer(out);
  const std::string& prefix = options.list.prefix;
  auto result = client.stream({.prefix = prefix, .limit = 0, .read = options.read},
                              [&](const client::Item& item) {
                                progress.update(writer.keys());
                                return writer.add(item) && on_key();
                              });
  writer.finish(/*complete=*/result.ok());
  if (!result || result->count != 0) return result;
  // `import` would refuse the empty output.
  return not_found_error(prefix.empty() ? "there are no keys"
                                        : "no key has the prefix '" + prefix + "'");
}

int export_to_file(const Options& options, client::Client& client, Io& io) {
  const std::string& path = options.output;
  std::error_code ignored;
  if (const auto status = std::filesystem::symlink_status(path, ignored); exists(status)) {
    if (!is_regular_file(status)) return fail_locally(options, io, path + " is not a regular file");
    if (!options.force) return fail_locally(options, io, path + " exists: --force replaces it");
  }
  tools::DurableOutput file(path);
  Status stored = file.open();
  if (!stored.ok()) return fail_locally(options, io, stored.message());
  std::ostringstream lines;
  const auto store = [&] {
    stored = file.write(lines.view());
    lines.str("");
    return stored.ok();
  };
  const auto result = export_range(options, client, io, lines, store);
  if (result && store()) stored = file.commit(options.force);
  if (!stored.ok()) return fail_locally(options, io, stored.message());
  if (!result) return fail(options, io, result.error());
  const uint64_t revision = result->info.revision;
  return print_result(options, io,
                      {{"count", result->count}, {"revision", revision}, {"output", path}},
                      fmt::format("OK revision {}, {} in {}\n", revision,
                                  count_text(result->count, "key"), escape(path)));
}

int run_export(const Options& options, client::Client& client, Io& io) {
  if (!options.output.empty() && options.output != "-") return export_to_file(options, client, io);
  const auto result = export_range(options, client, printing(io), io.out, [] { return true; });
  return result ? kExitDone : fail(options, io, result.error());
}

}  // namespace

void add_export_command(CLI::App& app, Options& options) {
  CLI::App& command =
      add_command(app, options, "export", run_export,
                  "Print the keys of one revision, in the format that import reads");
  add_list_prefix(command, options);
  command
      .add_option("--output", options.output,
                  "Write to this file, which appears only when complete")
      ->type_name("FILE");
  command.add_flag("--force", options.force, "Replace an existing file")->needs("--output");
  add_read_options(command, options);
  command.callback([&options] { check_read_options(options.read); });
}

}  // namespace kvstore::cli
