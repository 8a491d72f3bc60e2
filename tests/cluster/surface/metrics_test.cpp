// Goal: the documented table of metrics matches what nodes export.
// Method: run a short workload on three nodes. Compare the exported families and their types with
// the table, in both directions.
#include <algorithm>
#include <fstream>
#include <iterator>
#include <regex>
#include <set>
#include <sstream>

#include <doctest/doctest.h>

#include "support/cluster.hpp"

namespace kvstore::test::metrics_test {
namespace {

std::set<std::string> matches(const std::string& text, const char* pattern) {
  std::set<std::string> found;
  const std::regex regex(pattern);
  for (std::sregex_iterator it(text.begin(), text.end(), regex), end; it != end; ++it)
    found.insert((*it)[1].str() + " " + (*it)[2].str());
  return found;
}

std::string source_file(const char* path) {
  std::ifstream in(std::string(KVS_SOURCE_DIR) + path);
  REQUIRE(in.good());
  std::ostringstream text;
  text << in.rdbuf();
  return text.str();
}

std::set<std::string> documented() {
  const std::string text = source_file("/host/METRICS.md");
  return matches(text.substr(0, text.find("## Metrics with TLS")),
                 R"(\n\| `([a-z_]+)` \| (gauge|counter|histogram) \|)");
}

std::string only_in(const std::set<std::string>& a, const std::set<std::string>& b) {
  std::string out;
  for (const std::string& one : a) {
    if (b.count(one) == 0) out += one + "\n";
  }
  return out;
}

// Checks that the scrape has a series for each metric in the file's queries, with the labels that
// the query selects or groups by.
void check_queries(const char* path, const std::string& scrape) {
  std::string queries = source_file(path);
  std::erase(queries, '\\');
  const std::regex query(R"((?:by \(([^)]*)\) \(rate\()?((?:kvstore|process)_\w+)(\{[^}]*\})?)");
  const std::regex word(R"(\w+)"), selector(R"(\w+="\w+")");
  using Tokens = std::sregex_token_iterator;
  for (std::sregex_iterator it(queries.begin(), queries.end(), query), end; it != end; ++it) {
    const std::smatch& match = *it;
    if (match.str(2).starts_with("kvstore_tls_")) continue;        // this cluster has no TLS
    if (match.str(2) == "kvstore_auth_issuers_failing") continue;  // and no issuers
    if (match.str(2).starts_with("kvstore_backup_")) continue;     // tests/backup checks the agent
    if (match.str(2).starts_with("kvstore_mirror_")) continue;     // no node exports these
    std::vector<std::string> labels(Tokens(match[3].first, match[3].second, selector), Tokens());
    for (Tokens label(match[1].first, match[1].second, word); label != Tokens(); ++label) {
      if (*label != "instance") labels.push_back(label->str() + '=');  // added by Prometheus
    }
    bool found = false;
    std::istringstream lines(scrape);
    for (std::string line; !found && std::getline(lines, line);) {
      found = line.substr(0, line.find_first_of("{ ")) == match.str(2) &&
              std::ranges::all_of(labels, [&](const auto& label) { return contains(line, label); });
    }
    CHECK_MESSAGE(found, match.str());
  }
}

}  // namespace

TEST_CASE("metrics-are-documented") {
  Cluster cluster("metrics");
  cluster.boot(3);
  for (int i = 0; i < 20; ++i) cluster.put("k" + std::to_string(i), "v");
  (void)cluster[0].http("GET", "/api/v1/kv/nothing");
  for (size_t i = 0; i < cluster.size(); ++i) {
    const std::string text = cluster[i].http("GET", "/metrics").body;
    CHECK(contains(text, R"(kvstore_http_requests_total{api="api-http",code="200",route=)"));
  }
  // A family appears only once it has a value. Peer names, for example, appear after a tick.
  std::set<std::string> exported;
  const auto missing = [&] {
    for (size_t i = 0; i < cluster.size(); ++i) {
      const std::string text = cluster[i].http("GET", "/metrics").body;
      exported.merge(matches(text, R"(# TYPE ([a-z_]+) ([a-z]+)\n)"));
    }
    return only_in(documented(), exported);
  };
  cluster.wait_until("every documented family", [&] { return missing() == ""; });
  CHECK(only_in(exported, documented()) == "");
  const std::string asked = cluster[0].http("GET", "/metrics").body;
  CHECK(contains(asked, R"(kvstore_http_errors_total{api="api-http",error="not_found"} 1)"));
  CHECK(contains(asked, R"(kvstore_http_requests_open{api="api-http",class="data"} 0)"));
  CHECK(contains(asked, R"(kvstore_http_connections{api="api-http"} )"));
  cluster.wait_until("the size of the log", [&] {
    const std::regex size(R"(kvstore_storage_bytes\{part="log"\} [1-9])");
    return std::regex_search(cluster[0].http("GET", "/metrics").body, size);
  });
  // The leader's per-peer metrics are labelled by name.
  const std::string text = cluster.leader().http("GET", "/metrics").body;
  CHECK(contains(text, R"(node_id="node)"));
  cluster.wait_until("the leader shows both peers", [&] {
    const std::string now = cluster.leader().http("GET", "/metrics").body;
    const std::regex active(R"(kvstore_peer_active\{[^}]*\} 1\n)");
    return std::distance(std::sregex_iterator(now.begin(), now.end(), active),
                         std::sregex_iterator()) == 2;
  });
  // The series of a removed peer disappear, so that no alert fires for it.
  Node& leader = cluster.leader();
  Node& gone = &leader == &cluster[0] ? cluster[1] : cluster[0];
  const auto removed = leader.client().remove_member(gone.name(), false);
  REQUIRE_MESSAGE(removed, removed.error().message);
  gone.kill();
  cluster.wait_until("the removed peer's series end", [&] {
    const std::string now = leader.http("GET", "/metrics").body;
    const std::regex active(R"(kvstore_peer_active\{)");
    return !contains(now, "node_id=\"" + gone.name() + "\"") &&
           matches(now, R"((kvstore_peer_received_bytes_total)(\{.*\}))").size() == 1 &&
           std::distance(std::sregex_iterator(now.begin(), now.end(), active),
                         std::sregex_iterator()) == 1;
  });
}

TEST_CASE("idle-scrape-is-small-and-complete") {
  Cluster cluster("scrape");
  cluster.boot(3);
  for (size_t i = 0; i < cluster.size(); ++i) {
    (void)cluster[i].http("GET", "/api/v1/kv/nothing");  // creates the error counter
    std::string scrape;
    cluster.wait_until("the series of both peers", [&] {
      scrape = cluster[i].http("GET", "/metrics").body;
      return matches(scrape, R"((kvstore_peer_info)(\{.*\}))").size() == 2;
    });
    // Two histograms have a series for each route and for each plugin call.
    size_t histogram_lines = 0, other_lines = 0;
    std::istringstream lines(scrape);
    for (std::string line; std::getline(lines, line);) {
      const bool is_histogram = line.starts_with("kvstore_http_request_seconds_") ||
                                line.starts_with("kvstore_plugin_call_seconds_");
      ++(is_histogram ? histogram_lines : other_lines);
    }
    CHECK(histogram_lines < 2400);
    CHECK(other_lines < 342);
    check_queries("/deploy/alerts.yml", scrape);
    check_queries("/deploy/grafana-dashboard.json", scrape);
  }
}

}  // namespace kvstore::test::metrics_test
