// Goal: the dependency rule of the architecture holds: base <- raft <- node; base <- wire, kv <-
// node; abi <- sdk <- plugins; abi <- plugin <- runtime <- host; code that the simulator runs uses
// no thread, clock or Boost.
// Method: reads the #include lines of every source file and looks each one up in a table by folder.
#include <algorithm>
#include <optional>

#include <doctest/doctest.h>

#include "tree.hpp"

namespace kvstore::tidy::layering_test {
namespace {

using Names = std::vector<std::string_view>;

const Names kLayers = {"base", "seal", "raft",   "kv",      "migration",
                       "wire", "node", "plugin", "runtime", "host"};

// Headers that code for virtual time must not see: threads, clocks, I/O, Boost.
const Names kImpure = {"thread",    "mutex",     "shared_mutex", "condition_variable", "future",
                       "semaphore", "barrier",   "latch",        "stop_token",         "chrono",
                       "ctime",     "time.h",    "fstream",      "iostream",           "filesystem",
                       "boost/",    "pthread.h", "unistd.h"};

// Pure text functions that depend only on the standard library.
constexpr std::string_view kText = "kvstore/sdk/text/";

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
    {"core/base/", "", {"base"}, {}, {"boost/"}},
    {"core/seal/", "", {"base", "seal"}, {kText}, {"boost/"}},
    {"core/raft/", "", {"base", "raft"}, {}, kImpure},
    {"core/migration/", "", {"base", "kv", "migration"}, {}, kImpure},
    {"core/wire/", "", {"base", "raft", "kv", "migration", "wire"}, {}, kImpure},
    {"core/kv/", "", {"base", "kv"}, {kText}, kImpure},
    {"core/node/", "", {"base", "raft", "kv", "wire", "node"}, {kText}, kImpure},
    {"core/runtime/",
     "",
     {"base", "seal", "raft", "kv", "migration", "wire", "node", "plugin", "runtime"},
     {"kvstore/abi/", "kvstore/sdk/fair_share.hpp", "kvstore/sdk/site.hpp", kText},
     {}},
    {"core/plugin/", "", {"base", "seal", "kv", "plugin"}, {"kvstore/abi/"}, {"boost/"}},
    // The TLS service implements a function table, as a plugin does.
    {"host/tls/", "", {"base", "seal", "plugin", "host"}, {"kvstore/abi/", "kvstore/sdk/"}, {}},
    {"host/", "", kLayers, {"kvstore/abi/", kText}, {}},
    {"plugins/net/event_loop.cpp", "", {}, {"kvstore/abi/", "kvstore/sdk/"}, {}},  // on Asio
    {"plugins/", "", {}, {"kvstore/abi/", "kvstore/sdk/"}, {"boost/"}},
    {"examples/log-minimal/", "", {}, {"kvstore/abi/"}, {}},
    {"examples/", "", {}, {"kvstore/abi/", "kvstore/sdk/"}, {}},
    {"client/backup/", "", {"base", "seal", "kv", "wire"}, {"kvstore/client/", kText}, {"boost/"}},
    {"client/etcd/",
     "",
     {"base", "seal", "kv", "migration", "wire"},
     {"kvstore/client/", kText},
     {"boost/"}},
    {"client/mirror/", "", {"base", "seal", "kv", "wire"}, {"kvstore/client/", kText}, {"boost/"}},
    {"client/restore/", "", {"base", "seal", "kv", "wire"}, {"kvstore/client/"}, {"boost/"}},
    {"client/",
     "client/cli/",
     {},
     {"kvstore/client/", "kvstore/sdk/host_addresses.hpp", kText},
     {"boost/"}},
    // The CLI needs wire and seal for snapshot files, kv for the key ranges in audit files, and
    // host for secret files.
    {"client/cli/",
     "",
     {"base", "seal", "kv", "wire", "host"},
     {"kvstore/client/", kText},
     {"boost/"}},
};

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
  CHECK(count("core/runtime/a.cpp", "#include <boost/asio.hpp>\n#include <thread>\n") == 0);
  CHECK(count("core/runtime/a.cpp", "#include \"host/config.hpp\"\n") == 1);
  CHECK(count("core/base/a.cpp", "#include <kvstore/abi/base.h>\n") == 1);
  CHECK(count("plugins/x/a.cpp", "#include \"base/status.hpp\"\n") == 1);
  CHECK(count("client/cli/a.cpp", "#include \"wire/snapshot_file.hpp\"\n") == 0);
  CHECK(count("client/cli/a.cpp", "#include \"node/node.hpp\"\n") == 1);
  CHECK(count("client/lib/a.cpp", "#include \"wire/snapshot_file.hpp\"\n") == 1);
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
    std::string allowed = rule.kvstore.empty() || folder == "abi/" ? "" : "`abi`";
    if (rule.kvstore == Names{kText}) allowed = "`sdk/text`";
    for (const std::string_view layer : rule.layers) {
      if (!starts_with(folder, layer))
        allowed += (allowed.empty() ? "`" : ", `") + std::string(layer) + "`";
    }
    if (allowed.empty()) allowed = "no other module";
    const bool listed = std::ranges::any_of(lines_of(readme->text), [&](std::string_view line) {
      return starts_with(line, "| `" + folder) && ends_with(line, "| " + allowed + " |");
    });
    CHECK_MESSAGE(listed, folder << " may include " << allowed);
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
