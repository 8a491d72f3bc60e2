// Writes and reads change files.  README.md has the format.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "backup/catalog.hpp"
#include "backup/rule_changes.hpp"
#include "seal/cipher.hpp"
#include "wire/backup_status.hpp"

namespace kvstore::backup {

// The keys below this prefix belong to agents.  Change files omit them.
inline constexpr Bytes kStatusPrefix = wire::kBackupStatusPrefix;
// The option that errors about a missing or wrong key name.
inline constexpr const char* kKeyOption = "--key-file";

// A change as a backup stores it.  It differs from one in a feed:
// - `value` is the whole value, whatever its size.
// - `ttl_ms` of a key with a lease is that of the lease, where 0 means that it had already ended.
// - If the leader recorded no time, the origin has the time of arrival at the agent.
// - The user has a name instead of a number.
struct Change : kv::KeyChange {
  Bytes user = {};  // borrowed; empty: unknown

  bool is_delete() const { return version == 0; }
  bool operator==(const Change&) const = default;
};

using ChangeSink = FunctionRef<Status(const Change& change)>;

// Compresses and encrypts a change file into a scratch file.
// Lifecycle: add() each change in order, then add_rules() and finish().  After an error, discard
// the writer.
class ChangeWriter {
 public:
  // `key` may be null.
  ChangeWriter(ScratchFile file, const std::string& cluster, uint64_t first, seal::KeyPtr key);
  ~ChangeWriter();

  Status add(const Change& change);
  Status add_rules(const RuleChanges& rules);
  // `last` and `time_ms` are those of ChangeFile.
  Result<ChangeFile> finish(uint64_t last, uint64_t time_ms);

  const ScratchFile& file() const;

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

// Reads the stored bytes of a change file in pieces of any size.  Buffers one change, and the
// rules.
//
// The hash is at the end, so the delivered changes are valid only if finish() succeeds.
// Lifecycle: feed() each piece, then finish().  After an error, discard the reader.
// Errors: those of the sink; those of seal::FileReader; UNSUPPORTED for a newer format; CORRUPT,
// also if the content does not match `cluster` and `expected`.  Messages do not name the file.
class ChangeReader {
 public:
  ChangeReader(std::string cluster, const ChangeFile& expected, seal::KeyPtr key);
  ~ChangeReader();

  Status feed(Bytes piece, ChangeSink sink);
  Status finish(ChangeSink sink);
  // Call after finish().  A file without rules has the default value.
  const RuleChanges& rules() const;

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

}  // namespace kvstore::backup
