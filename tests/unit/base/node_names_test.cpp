// Goal: node ids in a log line are annotated with names, and nothing else changes.
#include "base/node_names.hpp"

#include <doctest/doctest.h>

namespace kvstore::node_names_test {

TEST_CASE("a line names the nodes whose ids it has") {
  name_node(0xab, "node1");
  CHECK(with_node_names("00000000000000ab: leader=00000000000000ab, term 7") ==
        "00000000000000ab (node1): leader=00000000000000ab (node1), term 7");
  for (const char* line : {"", "00000000000000ac", "x00000000000000ab", "00000000000000ab0",
                           "a line without any id "}) {
    CHECK(with_node_names(line) == line);
  }
  for (uint64_t id = 1000; id < 1000 + 2 * kNodeNamesMax; ++id) name_node(id, "n");
  CHECK(with_node_names("00000000000003e8") == "00000000000003e8 (n)");
  CHECK(with_node_names("0000000000000500") == "0000000000000500");  // beyond the bound
}

}  // namespace kvstore::node_names_test
