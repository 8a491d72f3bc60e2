#include "controller/keyspaces/catalog_check.hpp"

#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

namespace kvstore::node {
namespace {

constexpr uint64_t kCatalogCheckIntervalMs = 100;
constexpr uint64_t kCatalogCheckTimeoutMs = 2'000;

}  // namespace

// A host-only node does not know the leader, so this asks every member that could be it.  It does
// not wait for earlier requests, because those that a follower has refused only end at their
// deadline.
void CatalogCheck::tick(uint64_t now_ms, FunctionRef<void(ControlPtr)> submit) {
  if (!done_ || ctx_.removed() || now_ms < next_ms_) return;
  next_ms_ = now_ms + kCatalogCheckIntervalMs;
  std::set<raft::NodeId> candidates;
  if (ctx_.raft().leader()) candidates.insert(ctx_.raft().leader());
  for (const MemberInfo& member : ctx_.membership().members()) {
    if (!member.host_only) candidates.insert(member.id);
  }
  for (const raft::NodeId id : candidates) {
    ControlPtr ask =
        own_request(Addressee::kCluster, "keyspace.list", "{}", now_ms + kCatalogCheckTimeoutMs,
                    [this](const ControlOutcome& outcome) {
                      if (outcome.code == Code::kOk) on_response(outcome.json);
                    });
    ask->may_forward = false;
    if (id == ctx_.identity().id) {
      submit(std::move(ask));
    } else {
      forwarder_.ask_member(id, std::move(ask));
    }
  }
}

void CatalogCheck::on_response(const std::string& text) {
  auto json = sdk::parse_json<nlohmann::json>(text);
  if (!done_ || !json.is_object()) return;
  std::set<uint64_t> groups;
  for (nlohmann::json& keyspace : json["keyspaces"]) {
    if (!keyspace.is_object() || !keyspace["group"].is_number_unsigned()) return;
    groups.insert(keyspace["group"].get<uint64_t>());
  }
  if (!groups.empty()) std::exchange(done_, nullptr)(std::move(groups));
}

}  // namespace kvstore::node
