// top: who loads the cluster.
#include <algorithm>
#include <map>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>

#include "auth_request.hpp"
#include "command.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "other_keyspaces.hpp"
#include "progress.hpp"

namespace kvstore::cli {
namespace {

double top_number(const Json& row, const char* name) {
  const auto field = row.find(name);
  return field != row.end() && field->is_number() ? std::clamp(field->get<double>(), 0.0, 1e18) : 0;
}

std::string top_rate(const Json& row, const char* name) {
  const double rate = top_number(row, name);
  return fmt::format("{:.{}f}", rate, rate > 0 && rate < 10 ? 1 : 0);
}

std::string top_size(const Json& row, const char* name) {
  return format_bytes(static_cast<uint64_t>(top_number(row, name)));
}

std::string top_time(const Json& row, const char* name) {
  return utc_text(static_cast<std::time_t>(top_number(row, name) / 1000));
}

std::string top_phases(const Json& row, const char* total) {
  std::string phases;
  for (const std::string phase : {"queue", "consensus", "storage", "sending"}) {
    const double ms = top_number(row, (phase + "_ms").c_str());
    if (ms > 0) phases += fmt::format("{} {} {}", phases.empty() ? ":" : ",", phase, ms);
  }
  return field_text(row, total) + phases;
}

std::string top_range(const Json& row, const char* /*name*/) {
  const auto bound = [&row](const std::string& name) -> std::optional<std::string> {
    const Json field = row.value(row.contains(name) ? name : name + "_base64", Json());
    if (!field.is_string()) return std::nullopt;
    const auto& text = field.get_ref<const std::string&>();
    return shorten(row.contains(name) ? text : sdk::base64_decode(text).value_or(""),
                   kValueColumns);
  };
  if (const auto prefix = bound("prefix")) return *prefix + '*';
  if (const auto start = bound("start")) return *start + " .. " + bound("end").value_or("");
  return bound("key").value_or(row.contains("hidden") ? "(hidden)" : "-");
}

struct TopColumn {
  const char* title;
  const char* field;
  std::string (*text)(const Json& row, const char* field) = field_text;
};

void print_top_table(const std::vector<Json>& rows, const std::vector<TopColumn>& columns, Io& io) {
  std::vector<std::string> titles(columns.size());
  std::ranges::transform(columns, titles.begin(), &TopColumn::title);
  Table table(titles);
  for (const Json& row : rows) {
    std::vector<Cell> cells(columns.size());
    std::ranges::transform(columns, cells.begin(), [&row](const TopColumn& column) {
      return Cell{column.text(row, column.field)};
    });
    table.add(std::move(cells));
  }
  table.print(io.out, io.colours);
}

void print_top(const Json& report, size_t rows_max, Io& io) {
  const char* separator = "";
  const auto print = [&](const char* heading, const char* list, std::vector<TopColumn> columns) {
    std::vector<Json> rows = field_objects(report, list);
    if (rows.empty()) return;
    if (rows.front().contains("keyspace"))
      columns.insert(columns.begin(), {"KEYSPACE", "keyspace"});
    rows.resize(std::min(rows.size(), rows_max));
    io.out << std::exchange(separator, "\n") << heading << '\n';
    print_top_table(rows, columns, io);
  };
  const TopColumn user{"USER", "user"}, address{"ADDRESS", "address"}, node{"NODE", "node_id"};
  const TopColumn operation{"OPERATION", "operation"}, range{"RANGE", "", top_range};
  const TopColumn calls{"CALLS/S", "calls_per_s", top_rate};
  const TopColumn bytes{"BYTES/S", "bytes_per_s", top_size};
  const TopColumn time{"TIME MS/S", "time_ms_per_s", top_rate};
  const TopColumn refused{"REFUSED/S", "refused_per_s", top_rate};
  if (field_objects(report, "users").empty()) {
    io.out << "No requests in the last five seconds.\n";
    separator = "\n";
  }
  print("Users", "users", {user, calls, bytes, time, refused});
  print("Addresses", "addresses", {address, user, calls, bytes, time, refused});
  print("Prefixes", "prefixes", {range, operation, user, calls, bytes, time, refused});
  print("Lagging watches", "watches",
        {range, user, address, node, {"REVISIONS BEHIND", "lag_revisions"}});
  print("Slow requests", "slow",
        {{"ENDED", "time_ms", top_time},
         node,
         user,
         address,
         operation,
         range,
         {"KEYS", "keys"},
         {"BYTES", "bytes", top_size},
         {"MS", "total_ms", top_phases}});
}

client::Result<Json> read_report(const Options& options, client::Client& client) {
  const auto response = client.top_json(options.sort);
  if (!response) return response.error();
  Json report = sdk::parse_json<Json>(*response);
  if (report.contains("missing")) return report;
  return client::Error{client::ErrorKind::kRefused, "malformed_response",
                       "the response is not a report of the load (is it a kvstore server?)"};
}

// Adds the rows of one keyspace to the report of the cluster.
void merge_report(const Options& options, const std::string& keyspace, const Json& own, Json* all) {
  const std::string rate = options.sort == "time" ? "time_ms_per_s" : options.sort + "_per_s";
  const std::map<std::string, std::string> orders{{"users", rate},
                                                  {"addresses", rate},
                                                  {"prefixes", rate},
                                                  {"watches", "lag_revisions"},
                                                  {"slow", "time_ms"}};
  for (const auto& [list, field] : orders) {
    std::vector<Json> rows = field_objects(*all, list.c_str());
    for (Json& row : field_objects(own, list.c_str()))
      rows.emplace_back(std::move(row))["keyspace"] = keyspace;
    std::ranges::stable_sort(rows, std::greater(), [name = field.c_str()](const Json& row) {
      return top_number(row, name);
    });
    (*all)[list] = rows;
  }
  Json& missing = (*all)["missing"];
  for (const Json& node : own["missing"]) {
    if (std::count(missing.begin(), missing.end(), node) == 0) missing.push_back(node);
  }
}

int run_top(const Options& options, client::Client& client, Io& io) {
  const auto first = read_report(options, client);
  if (!first) return fail(options, io, first.error());
  const auto others = other_keyspaces(options, client);
  if (!others) return fail(options, io, others.error());
  Json report = *first;
  if (!others->empty()) {
    for (const char* list : {"users", "addresses", "prefixes", "watches", "slow"})
      report.erase(list);
    merge_report(options, "default", *first, &report);
  }
  const auto add = [&](const std::string& name,
                       client::Client& own) -> std::optional<client::Error> {
    const auto part = read_report(options, own);
    if (!part) return part.error();
    merge_report(options, name, *part, &report);
    return std::nullopt;
  };
  const std::optional<client::Error> error = in_each(options, *others, add);
  if (options.format == Format::kJson)
    return error ? fail(options, io, *error) : print_result(options, io, report, "");
  print_top(report, options.rows, io);
  if (!report["missing"].empty())
    io.err << "warning: the figures lack " << field_text(report, "missing") << ": no response\n";
  return error ? fail(options, io, *error) : kExitDone;
}

}  // namespace

void add_top_command(CLI::App& app, Options& options) {
  CLI::App& top = add_command(app, options, "top", run_top,
                              "Show who loads the cluster, lagging watches and slow requests");
  add_choice(top, "--sort", options.sort,
             {{"time", "time"}, {"calls", "calls"}, {"bytes", "bytes"}}, "Measure of the load");
  add_number(top, "--rows", options.rows, "Rows of each table")
      ->check(CLI::Range(1, 20))
      ->default_str("5");
}

}  // namespace kvstore::cli
