// Recorded requests and responses. See golden/README.md for the file format.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

namespace kvstore::test {

enum class Asked { kFollower, kLeader };

struct GoldenExchange {
  std::string where;    // "keys.http: put a key", for messages
  std::string request;  // as written, up to the response
  std::string method, target, body;
  std::vector<std::pair<std::string, std::string>> headers;
  // Set by directives.
  uint64_t announced_bytes = 0;     // a Content-Length without a body
  bool has_length = true;           // false: neither a length nor chunks
  std::string until;                // read the response up to this text; empty: read all
  std::vector<std::string> masked;  // header fields and JSON members that differ from run to run
  std::string kept;                 // a regex; only its matches in the body are compared
  // Status, headers and body; empty: not recorded yet.
  std::string of_follower, of_leader;

  std::string& answer(Asked asked) { return asked == Asked::kLeader ? of_leader : of_follower; }
};

struct GoldenFile {
  std::filesystem::path path;
  std::string head;       // text before the first exchange
  uint64_t revision = 0;  // initial revision of the empty store
  std::vector<GoldenExchange> exchanges;
};

// Throws std::runtime_error with the location of the error.
GoldenFile read_golden(const std::filesystem::path& path);
std::string to_text(const GoldenFile& file);

// Returns the status code of a recorded response.
int status_of(const std::string& answer);

}  // namespace kvstore::test
