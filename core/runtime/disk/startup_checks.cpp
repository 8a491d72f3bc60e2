#include "runtime/disk/startup_checks.hpp"

#include <tuple>

#include <fmt/format.h>

#include "base/advice.hpp"

namespace kvstore::node::runtime {

Status with_role(const char* role, const PluginUse& plugin, const Status& status) {
  return {status.code(), fmt::format("{} ({}): {}", role, plugin.id, status.message())};
}

Status check_identity(const ReplicaOptions& options, const std::string& name,
                      const IdentityFile& known) {
  if (known.name != name) {
    return invalid(fmt::format("the data directory {} belongs to node '{}', not '{}'",
                               options.data_dir, known.name, name));
  }
  for (const auto& [role, was, is] :
       {std::tuple{"log", &known.log_plugin, &options.log.id},
        std::tuple{"state", &known.state_plugin, &options.state.id}}) {
    if (*was == *is) continue;
    return {Code::kIncompatible,
            fmt::format("the {0} in {1} was written by {2} and cannot be opened with {3}: set "
                        "{0}.plugin to the original plugin; or, to change the engine, name the new "
                        "one and set convert_storage=true",
                        role, options.data_dir, *was, *is)};
  }
  if (known.feature_level <= options.node.feature_level_max) return Status();
  return {Code::kIncompatible,
          fmt::format("the data has feature level {}, but this version of kvstore supports at most "
                      "{}: install a newer version",
                      known.feature_level, options.node.feature_level_max)};
}

Status lacks_identity(const std::string& data_dir) {
  return invalid(
      fmt::format("{} contains data but no node.json: restore that file, or empty the directory{}",
                  data_dir, kHowToEmpty));
}

Status check_stores_are_new(const std::string& data_dir, const plugin::LogStore& log_store,
                            plugin::StateStore* state_store) {
  Result<std::unique_ptr<kv::View>> view = state_store->open_view();
  if (!view) return view.status();
  Result<kv::AppliedMark> mark = (*view)->applied();
  if (!mark) return mark.status();
  Result<kvs_log_state> log = log_store.state();
  if (!log) return log.status();
  return mark->index == 0 && log->last.index == 0 ? Status() : lacks_identity(data_dir);
}

}  // namespace kvstore::node::runtime
