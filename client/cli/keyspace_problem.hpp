// What the server says is wrong with a keyspace.
#pragma once

#include <string>

#include <kvstore/client/keyspace.hpp>
#include <kvstore/sdk/text/json.hpp>

#include "json_out.hpp"

namespace kvstore::cli {

// Returns the cause and the remedy, or "".  The problems of `default` are those of its members.
inline std::string problem_of(const client::Keyspace& keyspace) {
  const Json problem = sdk::parse_json<Json>(keyspace.json)["problem"];
  return problem.is_string() ? problem.get<std::string>() : "";
}

inline bool is_move_blocked(const client::Keyspace& keyspace) {
  return sdk::parse_json<Json>(keyspace.json)["move_blocked"] == true;
}

inline bool has_lost_quorum(const client::Keyspace& keyspace) {
  return sdk::parse_json<Json>(keyspace.json)["quorum_lost"] == true;
}

}  // namespace kvstore::cli
