#include "controller/keyspaces/keyspace_settings.hpp"

#include <fmt/format.h>

#include "node/arguments.hpp"

namespace kvstore::node {
namespace {

// The ranges are those of history.* in the configuration.
std::optional<uint64_t> number_within(Arguments* arguments, const char* field, uint64_t least,
                                      uint64_t most) {
  const std::optional<uint64_t> number = arguments->number(field);
  if (number && (*number < least || *number > most))
    arguments->fail(fmt::format("'{}' must be in {}..{}", field, least, most));
  return number;
}

}  // namespace

KeyspaceSettings::KeyspaceSettings(Arguments* arguments)
    : keys_max_(arguments->number("keys_max")),
      bytes_max_(arguments->number("bytes_max")),
      keep_(arguments->text("history_keep")),
      keep_revisions_(number_within(arguments, "history_keep_revisions", 0, 1'000'000'000)),
      keep_ms_(number_within(arguments, "history_keep_ms", 0, 31'536'000'000)),
      history_bytes_max_(
          number_within(arguments, "history_bytes_max", 1 << 20, uint64_t{1} << 44)) {
  if (keep_ && keep_ != "recent" && keep_ != "until_compacted" && keep_ != "configured")
    arguments->fail("'history_keep' must be 'recent', 'until_compacted' or 'configured'");
}

Status KeyspaceSettings::apply(Keyspace* keyspace) const {
  kv::StoreQuota& quota = keyspace->quota;
  const kv::StoreQuota wanted{quota.version, keys_max_.value_or(quota.keys_max),
                              bytes_max_.value_or(quota.bytes_max)};
  if (wanted != quota) quota = {quota.version + 1, wanted.keys_max, wanted.bytes_max};

  std::optional<HistoryLimits>& history = keyspace->history;
  const bool has_limits = keep_revisions_ || keep_ms_ || history_bytes_max_;
  // Kubernetes relies on until_compacted, so a limit alone must not end it.
  if (has_limits && (keep_ ? keep_ != "recent" : history == kKeepUntilCompacted))
    return invalid_argument("limits of the history need 'history_keep': 'recent'");
  if (keep_ && keep_ != "recent") {
    history = keep_ == "configured" ? std::nullopt : std::optional(kKeepUntilCompacted);
  } else if (keep_ || has_limits) {
    const HistoryLimits old =
        history && history != kKeepUntilCompacted ? *history : HistoryLimits();
    history = {keep_revisions_.value_or(old.keep_revisions), keep_ms_.value_or(old.keep_ms),
               history_bytes_max_.value_or(old.bytes_max)};
  }
  return Status();
}

void describe_settings(const Keyspace& keyspace, auth::Document* out) {
  (*out)["keys_max"] = keyspace.quota.keys_max;
  (*out)["bytes_max"] = keyspace.quota.bytes_max;
  const std::optional<HistoryLimits>& history = keyspace.history;
  if (!history || history == kKeepUntilCompacted) {
    (*out)["history_keep"] = history ? "until_compacted" : "configured";
    return;
  }
  (*out)["history_keep"] = "recent";
  (*out)["history_keep_revisions"] = history->keep_revisions;
  (*out)["history_keep_ms"] = history->keep_ms;
  (*out)["history_bytes_max"] = history->bytes_max;
}

}  // namespace kvstore::node
