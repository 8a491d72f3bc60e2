#include "replay.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <random>
#include <set>
#include <system_error>

#include <fcntl.h>
#include <unistd.h>

namespace kvstore::check::disk {
namespace {

using interpose::SyncScope;

constexpr size_t kNever = SIZE_MAX;

bool is_metadata(const Event& event) {
  return event.kind == Event::kNames || event.kind == Event::kResize;
}

// Finds the sync that makes each event durable.
class SyncFinder {
 public:
  SyncFinder(const Trace& trace, Rules rules)
      : trace_(trace), rules_(rules), nodes_(trace.is_directory.size()) {}

  std::vector<std::vector<size_t>> run() {
    for (size_t i = 0; i < trace_.events.size(); ++i) {
      const Event& event = trace_.events[i];
      synced_by_.emplace_back();
      if (event.kind == Event::kWrite) add_write(i, event);
      if (is_metadata(event)) add_metadata(i, event);
      if (event.kind == Event::kFailedSync) sync_pages(event.node, event.range, kNever);
      if (event.kind == Event::kSync) sync(i, event);
    }
    return std::move(synced_by_);
  }

 private:
  struct Part {
    size_t event;
    size_t element;
  };
  struct NodeState {
    std::multimap<uint64_t, Part> dirty_pages;
    std::vector<size_t> unsynced_sizes;  // writes
    // A sync of the data or of the whole file commits the journal below these events.
    size_t data_needs = 0;
    size_t file_needs = 0;
  };

  void add_write(size_t i, const Event& event) {
    NodeState& node = nodes_[event.node];
    synced_by_[i].resize(event.pages.size() + 1, kNever);
    for (size_t k = 0; k < event.pages.size(); ++k) {
      node.dirty_pages.emplace(event.pages[k].first, Part{i, k});
    }
    node.unsynced_sizes.push_back(i);
    if (event.allocates) node.data_needs = i + 1;
  }

  void add_metadata(size_t i, const Event& event) {
    synced_by_[i] = {kNever};
    journal_.push_back(i);
    if (event.kind == Event::kResize) nodes_[event.node].data_needs = i + 1;
    for (const NameChange& change : event.names) {
      nodes_[change.dir].data_needs = i + 1;
      if (change.node == kNoNode) continue;
      NodeState& node = nodes_[change.node];
      if (node.file_needs == 0) node.data_needs = i + 1;  // it is new
      node.file_needs = i + 1;
    }
  }

  void sync_pages(NodeId id, interpose::Range range, size_t by) {
    NodeState& node = nodes_[id];
    const auto first = node.dirty_pages.lower_bound(range.begin / kPageBytes);
    const auto last = node.dirty_pages.lower_bound(pages_in(range.end));
    for (auto it = first; it != last; ++it) synced_by_[it->second.event][it->second.element] = by;
    node.dirty_pages.erase(first, last);
    if (by == kNever) return;
    std::erase_if(node.unsynced_sizes, [&](size_t write) {
      if (pages_in(trace_.events[write].size) > pages_in(range.end)) return false;
      synced_by_[write].back() = by;
      return true;
    });
  }

  bool commits(const Event& sync, size_t i) const {
    if (sync.scope == SyncScope::kFileSystem) return true;
    if (rules_ == Rules::kLinux) {
      const NodeState& node = nodes_[sync.node];
      return i < node.data_needs || (sync.scope == SyncScope::kFile && i < node.file_needs);
    }
    const Event& event = trace_.events[i];
    return event.node == sync.node ||
           std::any_of(event.names.begin(), event.names.end(),
                       [&](const NameChange& change) { return change.dir == sync.node; });
  }

  void sync(size_t by, const Event& event) {
    for (NodeId id = 0; id < nodes_.size(); ++id) {
      if (id == event.node || event.scope == SyncScope::kFileSystem)
        sync_pages(id, event.range, by);
    }
    std::erase_if(journal_, [&](size_t i) {
      if (!commits(event, i)) return false;
      synced_by_[i][0] = by;
      return true;
    });
  }

  const Trace& trace_;
  const Rules rules_;
  std::vector<NodeState> nodes_;
  std::vector<size_t> journal_;  // changes of metadata that are not durable
  std::vector<std::vector<size_t>> synced_by_;
};

// The files and directories on the disk.
class Tree {
 public:
  Tree(const Trace& trace, uint64_t seed)
      : trace_(trace), files_(trace.is_directory.size()), dirs_(files_.size()), random_(seed) {}

  void change_metadata(const Event& event) {
    if (event.kind == Event::kResize) files_[event.node].resize(event.size);
    for (const NameChange& change : event.names) {
      if (change.node == kNoNode) {
        dirs_[change.dir].erase(change.name);
      } else {
        dirs_[change.dir][change.name] = change.node;
      }
    }
  }

  void write(const Event& event, Fate fate, const std::vector<size_t>& synced_by, size_t cut) {
    Content& file = files_[event.node];
    const bool is_torn = fate == Fate::kTornPages || fate == Fate::kTornSectors;
    if (synced_by.back() < cut || fate == Fate::kKept || fate == Fate::kZeroed ||
        (is_torn && coin())) {
      file.size = std::max(file.size, event.size);
    }
    for (size_t k = 0; k < event.pages.size(); ++k) {
      const auto& [number, page] = event.pages[k];
      if (synced_by[k] < cut || fate == Fate::kKept || (fate == Fate::kTornPages && coin())) {
        file.pages[number] = page;
      } else if (fate == Fate::kTornSectors) {
        file.pages[number] = tear(file.page(number), *page);
      } else {
        continue;
      }
      file.size = std::max(file.size, std::min(event.size, (number + 1) * kPageBytes));
    }
  }

  void list(NodeId dir, const std::string& prefix, std::vector<Image::Entry>* out) {
    // Lost renames can give a directory two names, or make it its own descendant.
    const std::map<std::string, NodeId> entries = std::move(dirs_[dir]);
    dirs_[dir].clear();
    for (const auto& [name, node] : entries) {
      out->push_back({prefix + name, dir, node, trace_.is_directory[node], files_[node]});
      if (trace_.is_directory[node]) list(node, prefix + name + "/", out);
    }
  }

 private:
  bool coin() { return random_() % 2 == 0; }

  PagePtr tear(const char* old_bytes, const Page& page) {
    char bytes[kPageBytes];
    for (uint64_t at = 0; at < kPageBytes; at += kSectorBytes) {
      std::memcpy(bytes + at, (coin() ? old_bytes : page.bytes.data()) + at, kSectorBytes);
    }
    return make_page(bytes);
  }

  const Trace& trace_;
  std::vector<Content> files_;
  std::vector<std::map<std::string, NodeId>> dirs_;
  std::mt19937_64 random_;
};

void write_content(const std::string& path, const Content& content) {
  const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
  bool ok = fd >= 0;
  std::string run;  // adjacent pages
  for (auto it = content.pages.begin(); ok && it != content.pages.end();) {
    const uint64_t first = it->first;
    run.clear();
    for (; it != content.pages.end() && it->first == first + run.size() / kPageBytes; ++it) {
      run.append(it->second->bytes.data(), kPageBytes);
    }
    ok = ::pwrite(fd, run.data(), run.size(), static_cast<off_t>(first * kPageBytes)) ==
         static_cast<ssize_t>(run.size());
  }
  ok = ok && ::ftruncate(fd, static_cast<off_t>(content.size)) == 0;
  const int sys_errno = errno;
  if (fd >= 0) ::close(fd);
  if (!ok) throw std::system_error(sys_errno, std::generic_category(), "cannot write " + path);
}

}  // namespace

uint64_t Image::hash() const {
  uint64_t hash = 0;
  const auto add = [&hash](uint64_t value) {
    hash = (hash ^ value) * 0x9E3779B97F4A7C15u;
    hash ^= hash >> 29;
  };
  for (const Entry& entry : entries) {
    add(std::hash<std::string>()(entry.path));
    add(entry.content.size);
    for (const auto& [number, page] : entry.content.pages) {
      add(number);
      add(page->hash);
    }
  }
  return hash;
}

void Image::write(const std::string& dir) const {
  const interpose::Exclusive exclusive;
  std::filesystem::remove_all(dir);
  std::filesystem::create_directories(dir);
  std::map<NodeId, std::string> written;
  for (const Entry& entry : entries) {
    const std::string path = dir + "/" + entry.path;
    if (entry.is_directory) {
      std::filesystem::create_directory(path);
    } else if (const auto [first, is_new] = written.emplace(entry.node, path); is_new) {
      write_content(path, entry.content);
    } else {
      std::filesystem::create_hard_link(first->second, path);
    }
  }
}

Replay::Replay(const Trace& trace, Rules rules)
    : trace_(trace), rules_(rules), synced_by_(SyncFinder(trace, rules).run()) {}

bool Replay::is_pending(size_t event, size_t cut) const {
  const std::vector<size_t>& parts = synced_by_[event];
  return !parts.empty() && *std::max_element(parts.begin(), parts.end()) >= cut;
}

std::vector<size_t> Replay::pending(size_t cut) const {
  std::map<std::pair<NodeId, std::string>, NodeId> durable_names;
  std::set<NodeId> named = {kNoNode};
  std::vector<size_t> events;
  for (size_t i = 0; i < cut; ++i) {
    const bool is_open = is_pending(i, cut);
    if (is_open) events.push_back(i);
    for (const NameChange& change : trace_.events[i].names) {
      if (is_open) {
        named.insert(change.node);
      } else {
        durable_names[{change.dir, change.name}] = change.node;
      }
    }
  }
  for (const auto& [name, node] : durable_names) named.insert(node);
  std::erase_if(events, [&](size_t i) { return !named.contains(trace_.events[i].node); });
  return events;
}

Image Replay::image(const Outcome& outcome) const {
  Image image;
  Tree tree(trace_, outcome.seed);
  bool journal_ended = false;  // a change of metadata was lost, and so are all later ones
  std::set<NodeId> ended;      // files of which all later changes are lost
  for (size_t i = 0; i < outcome.cut; ++i) {
    const Event& event = trace_.events[i];
    Fate fate = Fate::kKept;
    if (is_pending(i, outcome.cut)) {
      if (const auto it = outcome.lost.find(i); it != outcome.lost.end()) fate = it->second;
      const bool needs_journal = is_metadata(event) || event.allocates;
      if ((journal_ended && needs_journal) || ended.contains(event.node) ||
          (is_metadata(event) && fate != Fate::kKept)) {
        fate = Fate::kDropped;
        journal_ended |= rules_ == Rules::kLinux && is_metadata(event);
        if (event.node != kNoNode) ended.insert(event.node);
      }
      if (fate != Fate::kKept) image.lost[i] = fate;
    }
    if (event.kind == Event::kWrite) tree.write(event, fate, synced_by_[i], outcome.cut);
    if (is_metadata(event) && fate == Fate::kKept) tree.change_metadata(event);
  }
  tree.list(kRootNode, "", &image.entries);
  return image;
}

}  // namespace kvstore::check::disk
