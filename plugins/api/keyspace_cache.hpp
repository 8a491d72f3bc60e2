// A plugin's state for each keyspace, such as its newest revision.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

#include <kvstore/sdk/keyspaces.hpp>

namespace kvstore::api {

// The base class of that state.
struct Keyspace {
  // No keyspace has this number, so the engine refuses the calls.
  static constexpr uint64_t kMissing = UINT64_MAX;

  uint64_t group = 0;      // for kvs_call.group
  std::string cluster_id;  // empty for `default`, which may not have one yet
};

// A keyspace that is deleted and created again gets a new State.  [any-thread]
template <typename State>
class KeyspaceCache {
 public:
  explicit KeyspaceCache(sdk::Keyspaces keyspaces) : keyspaces_(keyspaces) {
    missing_.group = Keyspace::kMissing;
  }

  // Returns the state of the keyspace that has this name now.  It is never null, and must not
  // outlive this object.
  std::shared_ptr<State> find(std::string_view name) {
    if (name == KVS_KEYSPACE_DEFAULT) return borrow(&default_);
    const uint64_t group = keyspaces_.group_of(name);
    if (group == 0) return borrow(&missing_);
    std::lock_guard lock(mutex_);
    const auto known = states_.find(name);
    if (known != states_.end() && known->second->group == group) return known->second;
    return add(name);
  }

 private:
  // The result has no counter that all threads would contend for.
  static std::shared_ptr<State> borrow(State* state) { return {std::shared_ptr<void>(), state}; }

  std::shared_ptr<State> add(std::string_view name) {
    std::erase_if(states_, [this](const auto& known) {
      return keyspaces_.group_of(known.first) != known.second->group;
    });
    try {
      const nlohmann::json found = keyspaces_.describe(name);
      auto state = std::make_shared<State>();
      found.at("group").get_to(state->group);
      found.at("cluster_id").get_to(state->cluster_id);
      return states_.emplace(name, std::move(state)).first->second;
    } catch (const sdk::EngineError&) {
      return borrow(&missing_);  // it was just deleted
    }
  }

  const sdk::Keyspaces keyspaces_;
  State default_, missing_;
  std::mutex mutex_;
  std::map<std::string, std::shared_ptr<State>, std::less<>> states_;
};

}  // namespace kvstore::api
