// Builds the directory trees that a power cut can leave.  README.md describes the model.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "trace.hpp"

namespace kvstore::check::disk {

enum class Rules {
  kLinux,  // ext4 and XFS: a journal keeps the changes of metadata in order
  kPosix   // a change of names is durable only after a sync of its directory
};

// The result for an event that was not durable at the cut.  Only writes can be zeroed or torn; for
// other events these mean kDropped.
enum class Fate {
  kKept,
  kDropped,
  kZeroed,  // the new size of the file is on disk, but the data is not
  kTornPages,
  kTornSectors
};

// One outcome of a power cut.
struct Outcome {
  size_t cut = 0;                    // the number of events that happened
  std::map<size_t, Fate> lost = {};  // by event; all others are kept.  Empty: a killed process.
  uint64_t seed = 0;                 // selects the pages or sectors of torn writes
};

struct Image {
  struct Entry {
    std::string path;  // relative
    NodeId dir;
    NodeId node;
    bool is_directory;
    Content content;
  };
  std::vector<Entry> entries;  // a directory precedes its entries
  // The outcome's losses, and those that the rules imply.
  std::map<size_t, Fate> lost;

  uint64_t hash() const;
  // Creates `dir`, or replaces its content.
  void write(const std::string& dir) const;
};

// The trace must outlive this object.
class Replay {
 public:
  Replay(const Trace& trace, Rules rules);

  // Returns the events before `cut` of which some part is not durable, oldest first.  Omits changes
  // of files that no outcome contains.
  std::vector<size_t> pending(size_t cut) const;
  Image image(const Outcome& outcome) const;

 private:
  bool is_pending(size_t event, size_t cut) const;

  const Trace& trace_;
  const Rules rules_;
  // For each event: the sync that made it durable.  A write has one element for each page, and a
  // last one for the size.
  std::vector<std::vector<size_t>> synced_by_;
};

}  // namespace kvstore::check::disk
