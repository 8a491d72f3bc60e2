// put, get, list, delete.
#include <filesystem>

#include <fmt/format.h>

#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "progress.hpp"
#include "value_io.hpp"

namespace kvstore::cli {
namespace {

client::Error missing_key() {
  return {client::ErrorKind::kNotFound, "not_found", "the key does not exist", 200};
}

// The HTTP API has no entity tag for a missing key.
client::Condition condition_of(const Options& options) {
  if (options.condition.mod_revision == 0u) return {std::nullopt, /*absent=*/true};
  return options.condition;
}

void print_value(const std::string& value, Io& io) {
  print_bytes(value, io);
  io.out << '\n';
}

int get_to_file(const Options& options, client::Client& client, Io& io) {
  FileOutput file(options.output);
  if (auto error = file.open()) return fail_locally(options, io, *error);
  Progress progress(io, "get", 0, "bytes");
  client::ReadOptions read = options.read;
  read.on_size = [&](uint64_t bytes) { progress.set_total(bytes, "bytes"); };
  auto result = client.get(options.key, read, [&](uint64_t offset, std::string_view bytes) {
    progress.update(offset + bytes.size());
    return file.write(offset, bytes);
  });
  progress.finish();
  if (!result && !file.error().empty()) return fail_locally(options, io, file.error());
  if (!result) return fail(options, io, result.error());
  if (auto error = file.commit()) return fail_locally(options, io, *error);
  Json document = Json::object();
  add_key(document, options.key);
  document["mod_revision"] = result->item.mod_revision;
  document["bytes"] = file.bytes();
  document["output"] = options.output;
  return print_result(options, io, document,
                      fmt::format("OK {} bytes in {}\n", file.bytes(), escape(options.output)));
}

int get_raw(const Options& options, client::Client& client, Io& io) {
  uint64_t written = 0;
  bool interrupted = false;
  Io quiet = printing(io);
  Progress progress(quiet, "get", 0, "bytes");
  client::ReadOptions read = options.read;
  read.on_size = [&](uint64_t bytes) { progress.set_total(bytes, "bytes"); };
  auto result = client.get(options.key, read, [&](uint64_t offset, std::string_view bytes) {
    interrupted = offset != written;
    if (interrupted) return false;
    io.out.write(bytes.data(), static_cast<std::streamsize>(bytes.size()));
    written += bytes.size();
    progress.update(written);
    return io.out.good();
  });
  progress.finish();
  if (interrupted) {
    return fail_locally(options, io,
                        "the read was interrupted after " + std::to_string(written) + " bytes");
  }
  return result ? kExitDone : fail(options, io, result.error());
}

client::Result<client::PutResult> put_with_progress(const Options& options,
                                                    const client::ValueSource& value,
                                                    client::Client& client, Io& io) {
  Progress progress(io, "put", value.bytes, "bytes");
  client::ValueSource watched = value;
  watched.read = [&](uint64_t offset, char* buffer, size_t capacity) {
    const size_t count = value.read(offset, buffer, capacity);
    progress.update(offset + count);
    return count;
  };
  return client.put(options.key, watched, condition_of(options), options.lifetime, options.request);
}

int delete_range(const Options& options, client::Client& client, Io& io) {
  Progress progress(io, "delete", 0, "keys");
  client::DeleteRangeOptions watched;
  watched.on_progress = [&](uint64_t deleted) {
    progress.update(deleted);
    return true;
  };
  watched.request = options.request;
  const auto result = client.delete_range(options.range(), watched);
  progress.finish();
  if (!result) return fail(options, io, result.error());
  return print_result(options, io,
                      {{"deleted", result->deleted}, {"revision", result->info.revision}},
                      fmt::format("OK {}, revision {}\n", count_text(result->deleted, "key"),
                                  result->info.revision));
}

// Prints the keys that `delete` would remove, and fails where it would fail.
int preview_delete(const Options& options, client::Client& client, Io& io) {
  const auto show = [&](const client::Item& item) {
    if (options.format == Format::kTable) io.out << escape(item.key, io.out_is_terminal) << '\n';
    return io.out.good();
  };
  uint64_t count = 1;
  if (options.all || !options.prefix.empty()) {
    const auto listed =
        client.stream({.prefix = options.prefix, .limit = 0, .keys_only = true, .read = {}}, show);
    if (!listed) return fail(options, io, listed.error());
    count = listed->count;
  } else {
    const auto page = client.list_page(client::KeyRange::of_key(options.key));
    if (!page) return fail(options, io, page.error());
    if (page->items.empty()) return fail(options, io, missing_key());
    const uint64_t revision = page->items.front().mod_revision;
    if (options.condition.mod_revision.value_or(revision) != revision) {
      return fail(options, io,
                  {client::ErrorKind::kConditionFailed, "precondition_failed",
                   "the key's mod_revision is " + std::to_string(revision), 0, revision});
    }
    show(page->items.front());
  }
  return print_result(options, io, {{"deleted", count}, {"dry_run", true}},
                      "Dry run: " + count_text(count, "key") + " would be deleted\n");
}

int print_count(const Options& options, client::Client& client, Io& io) {
  const std::string& prefix = options.list.prefix;
  const auto counted = client.count(
      prefix.empty() ? client::KeyRange::all() : client::KeyRange::of_prefix(prefix), options.read);
  if (!counted) return fail(options, io, counted.error());
  return print_result(options, io,
                      {{"count", counted->count}, {"revision", counted->info.revision}},
                      fmt::format("{}\n", counted->count));
}

void add_row(const client::Item& item, Table& table, const Io& io) {
  table.add({{escape(item.key, io.out_is_terminal), Colour::kStrong},
             {std::to_string(item.mod_revision)},
             {std::to_string(item.version)},
             {value_summary(item, io.out_is_terminal)}});
}

// Streams one line per key: a JSON document, the key alone, or the key with its metadata and value.
// For `get`, the value follows on a line of its own, as with etcdctl.
int list_all(const Options& options, client::Client& client, Io& io) {
  Io quiet = printing(io);
  Progress progress(quiet, "list", 0, "keys");
  uint64_t count = 0;
  const auto result = client.stream(options.list, [&](const client::Item& item) {
    progress.update(++count);
    if (options.format == Format::kJson) {
      print_json_line(item_document(item, /*with_value=*/!options.list.keys_only), io.out);
    } else if (options.list.keys_only) {
      io.out << escape(item.key, io.out_is_terminal) << '\n';
    } else if (options.command == "get") {
      io.out << paint({escape(item.key, io.out_is_terminal), Colour::kStrong}, io.colours) << '\n';
      print_value(item.value, io);
    } else {
      io.out << escape(item.key, io.out_is_terminal) << '\t' << item.mod_revision << '\t'
             << item.version << '\t' << escape(item.value, io.out_is_terminal) << '\n';
    }
    return io.out.good();
  });
  progress.finish();
  return result ? kExitDone : fail(options, io, result.error());
}

int run_put(const Options& options, client::Client& client, Io& io) {
  const client::Error no_value =
      usage_error("VALUE or --file is required, unless the value is piped in");
  if (!options.has_value && io.in_is_terminal) return fail(options, io, no_value);
  const auto input =
      options.file.empty() ? ValueInput::of(options.value) : ValueInput::open(options.file, io.in);
  if (!input) return fail_locally(options, io, input.status().message());
  // An unset shell variable must not erase the value.
  if (!options.has_value && input->source().bytes == 0) return fail(options, io, no_value);
  if (!options.has_value && io.progress) io.err << "The value is from standard input.\n";
  // Consul's client would read the file.
  if (std::error_code ignored; options.value.starts_with('@') &&
                               std::filesystem::is_regular_file(options.value.substr(1), ignored)) {
    io.err << "The value is the text " << escape(options.value)
           << ". To store the file's content, use --file " << escape(options.value.substr(1))
           << '\n';
  }
  const auto result = put_with_progress(options, input->source(), client, io);
  if (!result) return fail(options, io, result.error());
  Json document = Json::object();
  add_key(document, options.key);
  document["revision"] = result->revision;
  if (result->info.replayed) document["replayed"] = true;
  return print_result(options, io, document, fmt::format("OK revision {}\n", result->revision));
}

int run_get(const Options& options, client::Client& client, Io& io) {
  if (!options.output.empty()) return get_to_file(options, client, io);
  if (options.raw && !io.out_is_terminal) return get_raw(options, client, io);
  const auto result = client.get(options.key, options.read);
  if (!result) return fail(options, io, result.error());
  if (options.format == Format::kJson) {
    print_json(item_document(result->item, true), io.out);
  } else if (options.raw) {
    print_bytes(result->item.value, io);
  } else {
    print_value(result->item.value, io);
  }
  return kExitDone;
}

int run_list(const Options& options, client::Client& client, Io& io) {
  if (options.count_only) return print_count(options, client, io);
  if (options.all) return list_all(options, client, io);
  const bool json = options.format == Format::kJson;
  const bool keys_only = options.list.keys_only;
  Json items = Json::array();
  Table table({"KEY", "REVISION", "VERSION", "VALUE"});
  Progress progress(io, "list", 0, "keys");
  uint64_t count = 0;
  client::ListOptions list = options.list;
  list.with_large_values = json;  // the table shows only their size
  const auto result = client.list(list, [&](const client::Item& item) {
    // No progress line is needed if keys are printed as they arrive.
    if (json || !keys_only) progress.update(++count);
    if (json) {
      items.push_back(item_document(item, !keys_only));
    } else if (keys_only) {
      io.out << escape(item.key, io.out_is_terminal) << '\n';
    } else {
      add_row(item, table, io);
    }
    return io.out.good();
  });
  progress.finish();
  if (!result) return fail(options, io, result.error());
  if (json) {
    print_json({{"items", std::move(items)},
                {"count", result->count},
                {"more", result->more},
                {"revision", result->info.revision}},
               io.out);
    return kExitDone;
  }
  if (!keys_only && result->count > 0) table.print(io.out, io.colours);
  if (result->count == 0) io.err << "no keys\n";
  if (result->more) io.err << "there are more keys: raise --limit\n";
  return kExitDone;
}

int run_delete(const Options& options, client::Client& client, Io& io) {
  if (options.dry_run) return preview_delete(options, client, io);
  if (options.all || !options.prefix.empty()) return delete_range(options, client, io);
  const auto result = client.del(options.key, condition_of(options), options.request);
  if (!result) return fail(options, io, result.error());
  if (result->deleted == 0) return fail(options, io, missing_key());
  Json document = Json::object();
  add_key(document, options.key);
  document["deleted"] = result->deleted;
  document["revision"] = result->info.revision;
  if (result->info.replayed) document["replayed"] = true;
  return print_result(options, io, document,
                      fmt::format("OK revision {}\n", result->info.revision));
}

void add_if_revision(CLI::App& app, Options& options) {
  add_number(app, "--if-revision", options.condition.mod_revision,
             "Only if the key's current mod_revision is N; 0: only if it does not exist");
}

void add_lifetime(CLI::App& app, Options& options) {
  CLI::Option* ttl = add_duration(app, "--ttl", options.lifetime.ttl, kTtlMin, kTtlMax,
                                  "Delete the key after this time, 100ms to 8760h");
  app.add_option("--lease", options.lifetime.lease, "Delete the key when this lease ends; 0: none")
      ->transform(without_leading_zeros)
      ->check(check_lease_id_or_zero)
      ->excludes(ttl)
      ->type_name("ID");
}

void add_put_command(CLI::App& app, Options& options) {
  CLI::App& put = add_command(app, options, "put", run_put, "Store a value under a key");
  add_argument(put, "KEY", options.key, "The key");
  CLI::Option* value =
      put.add_option("VALUE", options.value, "The value (default, or -: standard input)");
  value->type_name("");
  put.add_option("--file", options.file, "Read the value from this file; - reads standard input")
      ->excludes(value)
      ->type_name("PATH");
  add_if_revision(put, options);
  put.add_flag("--if-absent", options.condition.absent, "Only if the key does not exist");
  add_lifetime(put, options);
  add_request_id(put, options);
  put.callback([&options, value] {
    options.has_value = value->count() != 0 || !options.file.empty();
    require(!options.condition.absent || options.condition.mod_revision.value_or(0) == 0,
            "--if-absent contradicts --if-revision, which needs an existing key");
    if (options.value == "-" || !options.has_value) options.file = "-";
  });
}

void add_get_command(CLI::App& app, Options& options) {
  CLI::App& get = add_command(app, options, "get", run_get, "Print the value of a key");
  get.add_option("KEY", options.key, "The key")->type_name("");
  get.add_flag("--raw", options.raw, "Print only the value, without a newline");
  get.add_option("--output", options.output, "Write the bytes to this file; - is the same as --raw")
      ->type_name("FILE");
  CLI::Option* prefix = get.add_option("--prefix", options.list.prefix,
                                       "Print all keys with this prefix, and their values")
                            ->excludes("KEY", "--raw", "--output");
  get.add_flag("--keys-only", options.list.keys_only, "Omit the values")->needs(prefix);
  get.add_flag("--count", options.count_only, "Print only the number of keys")->needs(prefix);
  add_read_options(get, options);
  get.callback([&options, &get, prefix] {
    options.all = prefix->count() != 0;
    require(options.all || get.count("KEY") != 0, "KEY is required");
    if (options.all) options.handler = run_list;
    if (options.output == "-") {
      options.output.clear();
      options.raw = true;
    }
    options.list.read = options.read;
    check_read_options(options.read);
    require(!options.raw || (options.format != Format::kJson && options.output.empty()),
            "--raw cannot be combined with --format json or --output");
  });
}

void add_list_command(CLI::App& app, Options& options) {
  CLI::App& list = add_command(app, options, "list", run_list, "List keys in byte order");
  add_list_prefix(list, options);
  CLI::Option* limit =
      add_number(list, "--limit", options.list.limit, "Maximum number of keys; 0: no limit")
          ->capture_default_str();
  list.add_flag("--all", options.all, "Stream one line for each key, with its full value")
      ->excludes(limit);
  list.add_flag("--reverse", options.list.reverse, "List in descending order");
  list.add_flag("--keys-only", options.list.keys_only, "Omit the values");
  list.add_flag("--count", options.count_only, "Print only the number of keys")->excludes(limit);
  add_read_options(list, options);
  list.callback([&options] {
    check_read_options(options.read);
    options.list.read = options.read;
  });
}

void add_delete_command(CLI::App& app, Options& options) {
  CLI::App& del = add_command(app, options, "delete", run_delete, "Delete one or more keys");
  del.alias("del");
  CLI::Option* key = del.add_option("KEY", options.key, "The key");
  key->type_name("");
  del.add_option("--prefix", options.prefix, "Delete all keys with this prefix, in chunks");
  del.add_flag("--all", options.all, "Delete all keys, in chunks");
  del.add_flag("--dry-run", options.dry_run, "Only show which keys would be deleted");
  add_if_revision(del, options);
  add_request_id(del, options);
  del.callback([&options, &del, key] {
    require_selection(del, options);
    require(key->count() != 0 || !options.condition.mod_revision, "--if-revision needs a KEY");
  });
}

}  // namespace

void add_key_commands(CLI::App& app, Options& options) {
  add_put_command(app, options);
  add_get_command(app, options);
  add_list_command(app, options);
  add_delete_command(app, options);
}

}  // namespace kvstore::cli
