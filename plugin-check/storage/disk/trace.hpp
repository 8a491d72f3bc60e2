// A plugin's operations on the files in one directory tree, in order.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "../interpose.hpp"

namespace kvstore::check::disk {

inline constexpr uint64_t kPageBytes = 4096;   // the unit that the kernel writes back
inline constexpr uint64_t kSectorBytes = 512;  // the unit that a disk writes atomically

// The number of pages that hold `bytes`.
inline uint64_t pages_in(uint64_t bytes) {
  return bytes / kPageBytes + (bytes % kPageBytes != 0 ? 1 : 0);
}

// Identifies a file or directory, whatever its names are.
using NodeId = uint32_t;
inline constexpr NodeId kRootNode = 0;
inline constexpr NodeId kNoNode = UINT32_MAX;

// One version of a page.  The bytes beyond the end of the file are zero.
struct Page {
  std::array<char, kPageBytes> bytes;
  uint64_t hash;
};
using PagePtr = std::shared_ptr<const Page>;
// Copies kPageBytes bytes.
PagePtr make_page(const char* bytes);

// The content of a file.
struct Content {
  uint64_t size = 0;
  std::map<uint64_t, PagePtr> pages;  // by number; the others are holes

  // Returns the kPageBytes bytes of a page.
  const char* page(uint64_t number) const;
  void resize(uint64_t new_size);
};

// A directory entry that is set or removed.
struct NameChange {
  NodeId dir;
  std::string name;
  NodeId node;  // kNoNode: the name is removed
};

struct Event {
  enum Kind {
    kWrite,       // `pages` of `node` changed
    kResize,      // `node` was truncated or extended to `size`
    kNames,       // `names` changed, all or none of them
    kSync,        // `range` of `node` became durable, or more: see `scope`
    kFailedSync,  // the same was attempted.  Later syncs skip the pages, as they do on Linux.
    kMark         // no effect on the disk
  };
  Kind kind = kMark;
  std::string text;  // for people
  NodeId node = kNoNode;
  // kWrite: the file is at least this long afterwards.  Otherwise: the size of the file.
  uint64_t size = 0;
  std::vector<std::pair<uint64_t, PagePtr>> pages;
  bool allocates = false;  // the write extends the file or fills a hole
  std::vector<NameChange> names;
  interpose::Range range;
  interpose::SyncScope scope = interpose::SyncScope::kData;
};

// The text of the sync with which a recorder begins.
inline constexpr const char* kStartText = "the files so far are durable";

struct Trace {
  std::vector<bool> is_directory;  // by NodeId
  std::vector<Event> events;
};

}  // namespace kvstore::check::disk
