// What an operator asks of a salvage.
#pragma once

#include <string>

namespace kvstore::node::runtime {

struct SalvageRequest {
  std::string file;
  std::string keyspace;  // empty: all
  bool skips_journal = false;
  bool accepts_damage = false;
  bool is_in_place = false;
};

}  // namespace kvstore::node::runtime
