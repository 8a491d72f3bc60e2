// Goal: the dependency rule of the architecture holds: base <- raft <- node; base <- wire, kv <-
// node <- controller; abi <- sdk <- plugins; abi <- plugin <- runtime <- host; code that the
// simulator runs uses no thread, clock or Boost. Method: reads the #include lines of every source
// file and looks each one up in a table by folder. Within the runtime it compares them with an
// order, and within some modules it looks for cycles.
#include <algorithm>
#include <map>
#include <optional>
#include <set>

#include <doctest/doctest.h>

#include "tree.hpp"

namespace kvstore::tidy::layering_test {
namespace {

using Names = std::vector<std::string_view>;

const Names kLayers = {"base",     "seal", "raft",       "kv",     "migration", "wire",
                       "data_dir", "node", "controller", "plugin", "runtime",   "host"};

// Headers that code for virtual time must not see: threads, clocks, I/O, Boost.
const Names kImpure = {"thread",    "mutex",     "shared_mutex", "condition_variable", "future",
                       "semaphore", "barrier",   "latch",        "stop_token",         "chrono",
                       "ctime",     "time.h",    "fstream",      "iostream",           "filesystem",
                       "boost/",    "pthread.h", "unistd.h"};

// Pure text functions that depend only on the standard library.
constexpr std::string_view kText = "kvstore/sdk/text/";
// Descriptors and durable files, which exist only in the SDK.
constexpr std::string_view kFile = "kvstore/sdk/file.hpp";

// The command line includes the tools, never the reverse.
const Names kNotForTools = {"boost/", "cli/"};

struct Rule {
  std::string_view folder;
  std::string_view except;  // a subfolder with its own rule
  Names layers;             // layers that may be included, as "layer/file.hpp"
  Names kvstore;            // what may be included as <kvstore/...>
  Names forbidden;          // other headers, or prefixes that end with "/"
};

const Rule kRules[] = {
    {"core/abi/", "", {}, {"kvstore/abi/"}, {}},
    {"core/sdk/include/kvstore/sdk/text/", "", {}, {kText}, kImpure},
    {"core/sdk/", "", {}, {"kvstore/abi/", "kvstore/sdk/"}, {"boost/"}},
    {"core/base/", "", {"base"}, {"kvstore/sdk/crc32c.hpp"}, {"boost/"}},
    {"core/seal/", "", {"base", "seal"}, {kText}, {"boost/"}},
    {"core/raft/", "", {"base", "raft"}, {}, kImpure},
    {"core/migration/", "", {"base", "kv", "migration"}, {}, kImpure},
    {"core/wire/", "", {"base", "raft", "kv", "migration", "wire"}, {}, kImpure},
    {"core/kv/", "", {"base", "kv"}, {kText}, kImpure},
    {"core/data_dir/", "", {"base", "raft", "wire", "data_dir"}, {kFile, kText}, {}},
    {"core/node/", "", {"base", "raft", "kv", "wire", "node"}, {kText}, kImpure},
    {"core/controller/",
     "",
     {"base", "raft", "kv", "wire", "node", "controller"},
     {kText},
     kImpure},
    {"core/runtime/",
     "",
     {"base", "seal", "raft", "kv", "migration", "wire", "data_dir", "node", "controller", "plugin",
      "runtime"},
     {"kvstore/abi/", "kvstore/sdk/fair_share.hpp", "kvstore/sdk/feature_level.hpp",
      "kvstore/sdk/site.hpp", kText},
     {}},
    {"core/plugin/", "", {"base", "seal", "kv", "plugin"}, {"kvstore/abi/"}, {"boost/"}},
    // The TLS service implements a function table, as a plugin does.
    {"host/tls/", "", {"base", "seal", "plugin", "host"}, {"kvstore/abi/", "kvstore/sdk/"}, {}},
    {"host/", "", kLayers, {"kvstore/abi/", kText}, {}},
    {"plugins/net/event_loop.cpp", "", {}, {"kvstore/abi/", "kvstore/sdk/"}, {}},  // on Asio
    {"plugins/api-http/text/json_reader.cpp", "", {}, {kText}, {}},                // on Boost.JSON
    {"plugins/", "", {}, {"kvstore/abi/", "kvstore/sdk/"}, {"boost/"}},
    {"examples/log-minimal/", "", {}, {"kvstore/abi/"}, {}},
    {"examples/", "", {}, {"kvstore/abi/", "kvstore/sdk/"}, {}},
    {"tools/backup/", "", {"base", "seal", "kv", "wire"}, {"kvstore/client/", kText}, kNotForTools},
    {"tools/common/", "", {"base", "kv"}, {"kvstore/client/", kFile, kText}, kNotForTools},
    {"tools/etcd/",
     "",
     {"base", "seal", "kv", "migration", "wire"},
     {"kvstore/client/", kText},
     kNotForTools},
    {"tools/mirror/", "", {"base", "seal", "kv", "wire"}, {"kvstore/client/", kText}, kNotForTools},
    {"tools/restore/", "", {"base", "seal", "kv", "wire"}, {"kvstore/client/"}, kNotForTools},
    {"tools/cert/",
     "",
     {"base"},
     {"kvstore/client/", "kvstore/sdk/host_addresses.hpp", kText},
     kNotForTools},
    {"tools/bench/response_reader.cpp", "", {}, {}, {}},  // on Boost.Beast
    {"tools/", "", {}, {"kvstore/client/", "kvstore/sdk/host_addresses.hpp", kText}, kNotForTools},
    // It judges certificates by the same rules as the server.
    {"client/lib/tls.cpp", "", {"base"}, {"kvstore/client/", kText}, {"boost/"}},
    {"client/",
     "client/cli/",
     {},
     {"kvstore/client/", "kvstore/sdk/host_addresses.hpp", kText},
     {"boost/"}},
    // The CLI needs wire and seal for snapshot files, kv for the key ranges in audit files, and
    // host for secret files.
    {"client/cli/",
     "",
     {"base", "seal", "kv", "wire", "data_dir", "host"},
     {"kvstore/client/", kText},
     {"boost/"}},
};

// The parts of core/runtime.  Each may include those before it.
const Names kRuntimeOrder = {"basics",     "disk",   "audit",   "load",    "auth",
                             "peers",      "engine", "stores",  "replica", "keyspaces",
                             "conversion", "repair", "salvage", "server"};

// Folders whose subfolders must not include each other in a cycle.
const Names kAcyclicParents = {"core/controller/", "core/runtime/", "host/", "tools/"};

struct Include {
  std::string_view name;
  bool quoted = false;
};

std::optional<Include> include_of(std::string_view line) {
  const size_t hash = line.find_first_not_of(" \t");
  if (hash == std::string_view::npos || line[hash] != '#') return std::nullopt;
  line.remove_prefix(hash + 1);
  line.remove_prefix(std::min(line.find_first_not_of(" \t"), line.size()));
  if (!starts_with(line, "include")) return std::nullopt;
  const size_t open = line.find_first_of("<\"");
  if (open == std::string_view::npos) return std::nullopt;
  const size_t close = line.find_first_of(">\"", open + 1);
  if (close == std::string_view::npos) return std::nullopt;
  return Include{line.substr(open + 1, close - open - 1), line[open] == '"'};
}

bool matches(std::string_view name, const Names& patterns) {
  return std::any_of(patterns.begin(), patterns.end(), [&](std::string_view pattern) {
    return ends_with(pattern, "/") ? starts_with(name, pattern) : name == pattern;
  });
}

bool is_allowed(const Rule& rule, const Include& include) {
  if (starts_with(include.name, "kvstore/")) return matches(include.name, rule.kvstore);
  if (matches(include.name, rule.forbidden)) return false;
  const std::string_view layer = include.name.substr(0, include.name.find('/'));
  const bool names_layer = include.quoted && layer.size() < include.name.size() &&
                           std::find(kLayers.begin(), kLayers.end(), layer) != kLayers.end();
  return !names_layer ||
         std::find(rule.layers.begin(), rule.layers.end(), layer) != rule.layers.end();
}

const Rule* rule_of(std::string_view path) {
  for (const Rule& rule : kRules) {
    const bool excepted = !rule.except.empty() && starts_with(path, rule.except);
    if (starts_with(path, rule.folder) && !excepted) return &rule;
  }
  return nullptr;
}

std::vector<std::string> violations(const SourceFile& file) {
  std::vector<std::string> out;
  const Rule* rule = rule_of(file.path);
  if (rule == nullptr || !is_code(file.path)) return out;
  for (const std::string_view line : lines_of(file.text)) {
    const auto include = include_of(line);
    if (include && !is_allowed(*rule, *include)) {
      out.push_back(file.path + " includes " + std::string(include->name));
    }
  }
  return out;
}

// Returns the paths below `parent` that the file includes, relative to `parent`.  The name in an
// #include line may start at `parent` or at any folder above it.
Names includes_below(std::string_view parent, const SourceFile& file) {
  Names out;
  if (!starts_with(file.path, parent) || !is_code(file.path)) return out;
  for (const std::string_view line : lines_of(file.text)) {
    const auto include = include_of(line);
    if (!include || !include->quoted) continue;
    std::string_view prefix = parent;
    while (!starts_with(include->name, prefix)) prefix.remove_prefix(prefix.find('/') + 1);
    out.push_back(include->name.substr(prefix.size()));
  }
  return out;
}

// Returns "" for a path without a folder.
std::string_view first_folder(std::string_view path) {
  const size_t slash = path.find('/');
  return path.substr(0, slash == std::string_view::npos ? 0 : slash);
}

// `path` is relative to core/runtime.
Names::const_iterator runtime_part(std::string_view path) {
  std::string_view part = first_folder(path);
  if (part.empty()) part = starts_with(path, "server") ? "server" : "basics";
  return std::ranges::find(kRuntimeOrder, part);
}

std::vector<std::string> order_violations(const SourceFile& file) {
  constexpr std::string_view kRuntime = "core/runtime/";
  if (!starts_with(file.path, kRuntime)) return {};
  const auto own = runtime_part(std::string_view(file.path).substr(kRuntime.size()));
  if (own == kRuntimeOrder.end()) return {file.path + " is in a folder that kRuntimeOrder lacks"};
  std::vector<std::string> out;
  for (const std::string_view name : includes_below(kRuntime, file)) {
    const auto used = runtime_part(name);  // the end for another module
    if (used != kRuntimeOrder.end() && used > own)
      out.push_back(file.path + " includes " + std::string(name));
  }
  return out;
}

// Returns the subfolders of `parent` that include themselves through another one.
Names folders_in_cycles(std::string_view parent, const std::vector<SourceFile>& files) {
  std::map<std::string_view, std::set<std::string_view>> reaches;
  for (const SourceFile& file : files) {
    for (const std::string_view name : includes_below(parent, file)) {
      const std::string_view from = first_folder(std::string_view(file.path).substr(parent.size()));
      if (!from.empty() && from != first_folder(name)) reaches[from].insert(first_folder(name));
    }
  }
  // Warshall's algorithm for the transitive closure.
  for (const auto& [via, beyond] : reaches) {
    for (auto& [from, reached] : reaches) {
      if (from != via && reached.contains(via)) reached.insert(beyond.begin(), beyond.end());
    }
  }
  Names out;
  for (const auto& [folder, reached] : reaches) {
    if (reached.contains(folder)) out.push_back(folder);
  }
  return out;
}

TEST_CASE("the rules detect violations") {
  const auto count = [](const char* path, const char* text) {
    return violations({path, text}).size();
  };
  CHECK(count("core/raft/a.cpp", "#include \"base/status.hpp\"\n#include <vector>\n") == 0);
  CHECK(count("core/raft/a.cpp", "#include \"node/node.hpp\"\n") == 1);
  CHECK(count("core/raft/a.cpp", "#include <chrono>\n") == 1);
  CHECK(count("core/kv/a.cpp", "  #  include <mutex>\n") == 1);
  CHECK(count("core/node/a.cpp", "#include <boost/asio.hpp>\n") == 1);
  CHECK(count("core/node/a.cpp", "#include \"runtime/engine/engine.hpp\"\n") == 1);
  CHECK(count("core/node/a.cpp", "#include \"controller/controller.hpp\"\n") == 1);
  CHECK(count("core/controller/a.cpp", "#include \"node/node.hpp\"\n#include <mutex>\n") == 1);
  CHECK(count("core/runtime/a.cpp", "#include <boost/asio.hpp>\n#include <thread>\n") == 0);
  CHECK(count("core/runtime/a.cpp", "#include \"host/config.hpp\"\n") == 1);
  CHECK(count("core/base/a.cpp", "#include <kvstore/abi/base.h>\n") == 1);
  CHECK(count("plugins/x/a.cpp", "#include \"base/status.hpp\"\n") == 1);
  CHECK(count("client/cli/a.cpp", "#include \"wire/snapshot_file.hpp\"\n") == 0);
  CHECK(count("client/cli/a.cpp", "#include \"node/node.hpp\"\n") == 1);
  CHECK(count("client/lib/a.cpp", "#include \"wire/snapshot_file.hpp\"\n") == 1);
  CHECK(count("tools/cert/a.cpp", "#include \"cli/options.hpp\"\n") == 1);
  CHECK(count("tools/bench/a.cpp", "#include \"wire/snapshot_file.hpp\"\n") == 1);
  CHECK(count("plugins/x/a.cpp",
              "#include \"text/percent.hpp\"\n#include <kvstore/sdk/guard.hpp>\n") == 0);
}

TEST_CASE("no file includes a header forbidden for its layer") {
  for (const SourceFile& file : tree()) {
    for (const std::string& violation : violations(file)) FAIL_CHECK(violation);
  }
}

TEST_CASE("the table in core/README.md matches the rules") {
  const auto readme = std::ranges::find(tree(), "core/README.md", &SourceFile::path);
  REQUIRE(readme != tree().end());
  for (const Rule& rule : kRules) {
    if (!starts_with(rule.folder, "core/") || ends_with(rule.folder, kText)) continue;
    const std::string folder(rule.folder.substr(5));
    std::string allowed;
    const auto add = [&allowed](std::string_view name) {
      if (ends_with(name, "/")) name.remove_suffix(1);
      allowed += (allowed.empty() ? "`" : ", `") + std::string(name) + "`";
    };
    for (const std::string_view header : rule.kvstore) {
      if (folder != "abi/") add(header.substr(header.find('/') + 1));
      if (header == "kvstore/abi/") break;  // the table omits the SDK's helpers for the ABI
    }
    for (const std::string_view layer : rule.layers) {
      if (!starts_with(folder, layer)) add(layer);
    }
    if (allowed.empty()) allowed = "no other module";
    const bool listed = std::ranges::any_of(lines_of(readme->text), [&](std::string_view line) {
      return starts_with(line, "| `" + folder) && ends_with(line, "| " + allowed + " |");
    });
    CHECK_MESSAGE(listed, folder << " may include " << allowed);
  }
}

TEST_CASE("the order of the runtime detects violations") {
  const auto count = [](const std::string& from, const std::string& to) {
    return order_violations({"core/runtime/" + from, "#include \"" + to + "\"\n"}).size();
  };
  CHECK(count("replica/a.cpp", "runtime/engine/engine.hpp") == 0);
  CHECK(count("engine/a.cpp", "runtime/replica/replica.hpp") == 1);
  CHECK(count("engine/a.cpp", "runtime/options.hpp") == 0);
  CHECK(count("engine/a.cpp", "controller/keyspaces/catalog.hpp") == 0);
  CHECK(count("options.hpp", "runtime/disk/ballast.hpp") == 1);
  CHECK(count("options.hpp", "runtime/server.hpp") == 1);
  CHECK(count("keyspaces/a.cpp", "runtime/server.hpp") == 1);
  CHECK(count("server.cpp", "runtime/keyspaces/replica_host.hpp") == 0);
  CHECK(count("unlisted/a.cpp", "runtime/options.hpp") == 1);
}

TEST_CASE("the runtime follows the order in its README") {
  for (const SourceFile& file : tree()) {
    for (const std::string& violation : order_violations(file)) FAIL_CHECK(violation);
  }
  std::string order;
  for (const std::string_view part : kRuntimeOrder)
    order += (order.empty() ? "" : " < ") + std::string(part);
  const auto readme = std::ranges::find(tree(), "core/runtime/README.md", &SourceFile::path);
  REQUIRE(readme != tree().end());
  CHECK_MESSAGE(readme->text.find(order) != std::string::npos, order);
}

TEST_CASE("the search for cycles detects them") {
  std::vector<SourceFile> files = {{"top/p/a/x.cpp", "#include \"top/p/b/x.hpp\"\n"},
                                   {"top/p/b/x.cpp", "#include \"p/c/x.hpp\"\n"},
                                   {"top/p/c/x.cpp", "#include \"p/c/x.hpp\"\n"},
                                   {"top/p/d/x.cpp", "#include \"p/a/x.hpp\"\n"},
                                   {"top/q/c/x.cpp", "#include \"p/a/x.hpp\"\n"}};
  CHECK(folders_in_cycles("top/p/", files).empty());
  files.push_back({"top/p/c/deep/x.hpp", "#include \"a/x.hpp\"\n"});
  CHECK(folders_in_cycles("top/p/", files) == Names{"a", "b", "c"});
}

TEST_CASE("subfolders do not include each other in a cycle") {
  for (const std::string_view parent : kAcyclicParents) {
    for (const std::string_view folder : folders_in_cycles(parent, tree()))
      FAIL_CHECK(parent << folder << " is part of a cycle of includes");
  }
}

TEST_CASE("only layout.hpp spells the names in a data directory") {
  // These are also the names of roles, settings, commands or columns.
  const Names kOrdinaryWords = {"log",     "state",     "member", "keyspaces", "replicas",
                                "journal", "set-aside", "ENGINE", "VERIFIED"};
  const auto layout = std::ranges::find(tree(), "core/data_dir/layout.hpp", &SourceFile::path);
  REQUIRE(layout != tree().end());
  std::vector<std::string> literals;
  for (const std::string_view line : lines_of(layout->text)) {
    const size_t open = line.find('"'), close = line.find("\";");
    if (!starts_with(line, "inline constexpr") || close == std::string_view::npos) continue;
    const std::string name(line.substr(open + 1, close - open - 1));
    if (!matches(name, kOrdinaryWords)) literals.push_back('"' + name + '"');
    literals.push_back("+ \"/" + name + '"');
    literals.push_back("dir / \"" + name + '"');
  }
  CHECK(literals.size() > 50);
  for (const SourceFile& file : tree()) {
    if (!is_code(file.path) || &file == &*layout ||
        !matches(file.path,
                 {"core/data_dir/", "core/runtime/", "host/", "client/cli/", "tools/restore/"}))
      continue;
    for (const std::string& literal : literals)
      CHECK_MESSAGE(file.text.find(literal) == std::string::npos, file.path << " has " << literal);
  }
}

TEST_CASE("every header has pragma once") {
  for (const SourceFile& file : tree()) {
    if (!ends_with(file.path, ".hpp") && !ends_with(file.path, ".h")) continue;
    if (file.path == "tests/abi/layout_members.h") continue;  // a list, included once per use
    CAPTURE(file.path);
    const bool pragma = file.text.find("#pragma once") != std::string::npos;
    const bool guard = file.text.find("#ifndef ") != std::string::npos;
    CHECK((pragma || guard));
  }
}

}  // namespace
}  // namespace kvstore::tidy::layering_test
