#include "node/namespaces/namespace_verbs.hpp"

#include <algorithm>
#include <utility>

#include "node/auth/documents.hpp"
#include "node/json_bytes.hpp"

namespace kvstore::node {
namespace {

// Parses the prefix and, if `has_quota`, the limits.
Result<kv::NamespaceChange> parse_namespace(const Control& control, bool has_quota) {
  Arguments arguments(control.json);
  kv::NamespaceChange change;
  const std::optional<std::string> prefix = arguments.bytes("prefix");
  if (!prefix) arguments.fail("'prefix' or 'prefix_base64' is required");
  change.prefix = prefix.value_or("");
  change.remove = !has_quota;
  if (has_quota) {
    change.keys_max = arguments.number("keys_max").value_or(0);
    change.bytes_max = arguments.number("bytes_max").value_or(0);
  }
  if (Status s = arguments.finish(); !s.ok()) return s;
  if (Status s = kv::validate_namespace_prefix(change.prefix); !s.ok()) return s;
  return change;
}

auth::Document prefix_document(const std::string& prefix) {
  if (sdk::is_utf8(prefix)) return {{"prefix", prefix}};
  return {{"prefix_base64", sdk::base64_encode(prefix)}};
}

auth::Document namespace_document(const kv::Namespace& space) {
  auth::Document out = prefix_document(space.prefix);
  out["keys"] = space.keys;
  out["keys_max"] = space.keys_max;
  out["bytes"] = space.bytes;
  out["bytes_max"] = space.bytes_max;
  return out;
}

auth::Document change_document(const kv::NamespaceChange& change, const kv::CommandResult& result) {
  auth::Document out = prefix_document(change.prefix);
  if (change.remove) {
    out["deleted"] = true;
    return out;
  }
  out = namespace_document(
      {change.prefix, change.keys_max, change.bytes_max, result.ops[1].count, result.ops[2].count});
  out["created"] = result.ops[0].count != 0;
  return out;
}

}  // namespace

void NamespaceVerbs::put(ControlPtr control) {
  const Result<kv::NamespaceChange> change = parse_namespace(*control, true);
  propose(std::move(control), change);
}

void NamespaceVerbs::remove(ControlPtr control) {
  const Result<kv::NamespaceChange> change = parse_namespace(*control, false);
  propose(std::move(control), change);
}

void NamespaceVerbs::propose(ControlPtr control, const Result<kv::NamespaceChange>& change) {
  if (!change) return control->fail(change.status());
  auto done = [this, change = *change](ControlPtr call, const ProposalOutcome& outcome) {
    if (outcome.code == Code::kNotLeader) return forwarder_.redirect(std::move(call));
    if (outcome.code != Code::kOk) return call->fail(outcome.status());
    call->finish(Code::kOk, {}, change_document(change, outcome.result).dump());
  };
  proposer_.propose_for(std::move(control), *change, std::move(done));
}

void NamespaceVerbs::get(ControlPtr control) {
  const Result<kv::NamespaceChange> wanted = parse_namespace(*control, false);
  if (!wanted) return control->fail(wanted.status());
  read(std::move(control), [prefix = wanted->prefix](Control* call, const auto& all) {
    const auto found = std::ranges::find(all, prefix, &kv::Namespace::prefix);
    if (found == all.end()) return call->fail(kv::namespace_not_found(prefix));
    call->finish(Code::kOk, {}, namespace_document(*found).dump());
  });
}

void NamespaceVerbs::list(ControlPtr control) {
  if (Status s = Arguments(control->json).finish(); !s.ok()) return control->fail(s);
  read(std::move(control), [](Control* call, const auto& all) {
    auth::Document out{{"namespaces", auth::Document::array()}};
    for (const kv::Namespace& space : all) out["namespaces"].push_back(namespace_document(space));
    call->finish(Code::kOk, {}, out.dump());
  });
}

void NamespaceVerbs::read(ControlPtr control, Respond respond) {
  leader_.confirm(std::move(control), [this, respond = std::move(respond)](ControlPtr confirmed) {
    const uint64_t number =
        held_.hold(std::move(confirmed), {Code::kTimeout, "timed out reading the namespaces"});
    ctx_.ports().state->read_namespaces([=, this](Result<std::vector<kv::Namespace>> all) {
      ctx_.ports().executor->post([this, number, respond, all = std::move(all)] {
        const ControlPtr call = held_.take(number);
        if (!call) return;
        if (!all) return call->fail(all.status());
        respond(call.get(), *all);
      });
    });
  });
}

}  // namespace kvstore::node
