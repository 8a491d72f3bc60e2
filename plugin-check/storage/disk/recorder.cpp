#include "recorder.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <stdexcept>

#include <dirent.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "replay.hpp"

namespace kvstore::check::disk {
namespace {

using interpose::Range;
using interpose::SyncScope;

constexpr uint64_t kChunkBytes = 64 * kPageBytes;
constexpr Range kNothing{0, 0};

std::string range_text(uint64_t begin, uint64_t end) {
  return ", bytes " + std::to_string(begin) + ".." + std::to_string(end);
}

std::string child_path(const std::string& dir, const std::string& name) {
  return dir == "." ? name : dir + "/" + name;
}

std::vector<std::string> list_directory(int fd) {
  std::vector<std::string> names;
  DIR* dir = ::fdopendir(::openat(fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (dir == nullptr) return names;
  while (const dirent* entry = ::readdir(dir)) {
    const std::string name = entry->d_name;
    if (name != "." && name != "..") names.push_back(name);
  }
  ::closedir(dir);
  std::sort(names.begin(), names.end());
  return names;
}

// The recorder keeps a descriptor for each file that ever existed.
void raise_descriptor_limit() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &limit);
}

}  // namespace

Recorder::Recorder(const std::string& dir) {
  const interpose::Exclusive exclusive;
  raise_descriptor_limit();
  if (adopt(AT_FDCWD, dir, kNoNode) != kRootNode) throw std::runtime_error("cannot open " + dir);
  nodes_[kRootNode].path = ".";
  on_sync("", "", {}, SyncScope::kFileSystem);
  trace_.events.back().text = kStartText;
  interpose::set_observer(this);
}

Recorder::Recorder(const std::string& dir, Trace earlier)
    : trace_(std::move(earlier)), nodes_(trace_.is_directory.size()) {
  const interpose::Exclusive exclusive;
  raise_descriptor_limit();
  const Image image = Replay(trace_, Rules::kLinux).image({.cut = trace_.events.size()});
  image.write(dir);
  adopt(AT_FDCWD, dir, kRootNode);
  nodes_[kRootNode].path = ".";
  for (const Image::Entry& entry : image.entries) {
    if (nodes_[entry.node].fd < 0) adopt(AT_FDCWD, dir + "/" + entry.path, entry.node);
    nodes_[entry.node].content = entry.content;
    nodes_[entry.dir].entries[entry.path.substr(entry.path.rfind('/') + 1)] = entry.node;
  }
  interpose::set_observer(this);
}

Recorder::~Recorder() {
  interpose::set_observer(nullptr);
  for (const Node& node : nodes_) {
    if (node.fd >= 0) ::close(node.fd);
  }
}

size_t Recorder::mark(const std::string& text) {
  const interpose::Exclusive exclusive;
  scan_all();
  trace_.events.emplace_back().text = text;
  return trace_.events.size();
}

Trace Recorder::trace() {
  const interpose::Exclusive exclusive;
  scan_all();
  if (!error_.empty()) throw std::runtime_error("the disk recorder " + error_);
  return trace_;
}

// ---- intercepted calls

void Recorder::before_write() {
  // open() is not intercepted, but it creates and truncates files.
  scan_names("open");
  for (const NodeId id : files_) scan_size(id, "open", false);
}

void Recorder::on_write(const char* call, const struct stat& file, Range range) {
  const NodeId id = find(file);
  if (id == kNoNode) return;
  // The file may have grown through stdio.
  scan_file(id, call, {std::min(range.begin, nodes_[id].content.size), range.end}, range);
}

void Recorder::before_metadata() {
  scan_all();
}

void Recorder::on_metadata(const char* call) {
  scan_names(call);
  for (const NodeId id : files_) scan_size(id, call, true);
}

void Recorder::on_sync(const char* call, const std::string& path, Range range, SyncScope scope) {
  scan_all();
  NodeId id = kRootNode;
  if (scope != SyncScope::kFileSystem) {
    struct stat file {};
    if (::stat(path.c_str(), &file) != 0) return;
    id = find(file);
    // A file that was opened with O_TMPFILE may get a name later.
    if (id == kNoNode && file.st_nlink == 0 && S_ISREG(file.st_mode))
      id = adopt(AT_FDCWD, path, kNoNode);
    if (id != kNoNode && file.st_nlink == 0 && S_ISREG(file.st_mode))
      scan_file(id, "write", {}, kNothing);
  }
  if (id == kNoNode) return;
  Event& event = trace_.events.emplace_back();
  event.kind = Event::kSync;
  event.text = std::string(call) + " " + nodes_[id].path;
  if (range.end != Range::kEnd) event.text += range_text(range.begin, range.end);
  event.node = id;
  event.size = nodes_[id].content.size;
  event.range = range;
  event.scope = scope;
}

// ---- names

NodeId Recorder::find(const struct stat& file) const {
  const auto it = by_inode_.find({file.st_dev, file.st_ino});
  return it == by_inode_.end() ? kNoNode : it->second;
}

// Opens a file as the node `id`, or as a new node.  Returns kNoNode if the file is gone.
NodeId Recorder::adopt(int dir_fd, const std::string& name, NodeId id) {
  const int fd = ::openat(dir_fd, name.c_str(), O_RDONLY | O_CLOEXEC);
  struct stat file {};
  if (fd < 0 || ::fstat(fd, &file) != 0) {
    if (errno != ENOENT) note_error("open", name);
    return kNoNode;
  }
  // Read-ahead would turn preallocated space into data that each scan has to compare.
  ::posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
  if (id == kNoNode) {
    id = static_cast<NodeId>(nodes_.size());
    nodes_.emplace_back();
    trace_.is_directory.push_back(S_ISDIR(file.st_mode));
  }
  nodes_[id].fd = fd;
  by_inode_[{file.st_dev, file.st_ino}] = id;
  return id;
}

void Recorder::note_error(const char* action, const std::string& path) {
  if (!error_.empty()) return;
  error_ = std::string("cannot ") + action + " " + path + ": " + std::strerror(errno);
}

void Recorder::scan_directory(NodeId dir, Event* event) {
  std::map<std::string, NodeId> found;
  for (const std::string& name : list_directory(nodes_[dir].fd)) {
    struct stat file {};
    if (::fstatat(nodes_[dir].fd, name.c_str(), &file, AT_SYMLINK_NOFOLLOW) != 0) continue;
    if (!S_ISREG(file.st_mode) && !S_ISDIR(file.st_mode)) {
      errno = ENOTSUP;
      note_error("record the symbolic link or special file", name);
      continue;
    }
    NodeId id = find(file);
    if (id == kNoNode) id = adopt(nodes_[dir].fd, name, kNoNode);
    if (id != kNoNode) found[name] = id;
  }
  const std::map<std::string, NodeId> before = std::exchange(nodes_[dir].entries, found);
  for (const auto& [name, id] : before) {
    if (found.contains(name)) continue;
    event->names.push_back({dir, name, kNoNode});
    event->text += ", removes " + child_path(nodes_[dir].path, name);
  }
  for (const auto& [name, id] : found) {
    nodes_[id].path = child_path(nodes_[dir].path, name);
    const auto old = before.find(name);
    if (old == before.end() || old->second != id) {
      event->names.push_back({dir, name, id});
      event->text += (old == before.end() ? ", creates " : ", replaces ") + nodes_[id].path;
    }
    if (trace_.is_directory[id]) {
      scan_directory(id, event);
    } else {
      files_.push_back(id);
    }
  }
}

// The order of the changes that one scan finds is unknown, so they form one event.
void Recorder::scan_names(const std::string& call) {
  Event event;
  event.kind = Event::kNames;
  event.text = call;
  files_.clear();
  scan_directory(kRootNode, &event);
  if (!event.names.empty()) trace_.events.push_back(std::move(event));
}

// ---- contents

// Records that the file has shrunk, or with `may_grow` that its size changed.  Returns the size.
uint64_t Recorder::scan_size(NodeId id, const std::string& call, bool may_grow) {
  Node& node = nodes_[id];
  struct stat file {};
  if (::fstat(node.fd, &file) != 0) return node.content.size;
  const auto size = static_cast<uint64_t>(file.st_size);
  if (size == node.content.size || (size > node.content.size && !may_grow)) return size;
  node.content.resize(size);
  Event& event = trace_.events.emplace_back();
  event.kind = Event::kResize;
  event.text = call + " " + node.path + ", new size " + std::to_string(size);
  event.node = id;
  event.size = size;
  return size;
}

// Adds the pages of `range` that have changed or are in `written`.  `range` begins at a page.
void Recorder::compare_pages(NodeId id, Range range, Range written, Event* event) {
  Node& node = nodes_[id];
  buffer_.resize(kChunkBytes);
  for (uint64_t chunk = range.begin; chunk < range.end; chunk += kChunkBytes) {
    const uint64_t bytes = std::min(kChunkBytes, pages_in(range.end - chunk) * kPageBytes);
    const ssize_t n = ::pread(node.fd, buffer_.data(), bytes, static_cast<off_t>(chunk));
    if (n < 0) return note_error("read", node.path);
    std::fill(buffer_.data() + n, buffer_.data() + bytes, '\0');
    for (uint64_t at = chunk; at < chunk + bytes; at += kPageBytes) {
      const char* page = buffer_.data() + (at - chunk);
      const uint64_t number = at / kPageBytes;
      const bool is_written = at < written.end && at + kPageBytes > written.begin;
      if (!is_written && std::memcmp(page, node.content.page(number), kPageBytes) == 0) continue;
      event->pages.emplace_back(number, make_page(page));
      event->allocates |=
          node.content.pages.insert_or_assign(number, event->pages.back().second).second;
    }
  }
}

// Records the changes in `range`.  The bytes in `written` count even if they did not change.
void Recorder::scan_file(NodeId id, const std::string& call, Range range, Range written) {
  const uint64_t size = scan_size(id, "open", false);
  Node& node = nodes_[id];
  const uint64_t end = std::min(size, range.end);
  Event event;
  // Skip holes, because a mapped file may be huge and sparse.
  for (uint64_t at = range.begin / kPageBytes * kPageBytes; at < end;) {
    const off_t data = ::lseek(node.fd, static_cast<off_t>(at), SEEK_DATA);
    const auto known = node.content.pages.lower_bound(at / kPageBytes);
    uint64_t next = data < 0 ? end : static_cast<uint64_t>(data) / kPageBytes * kPageBytes;
    if (known != node.content.pages.end()) next = std::min(next, known->first * kPageBytes);
    if (next >= end) break;
    const off_t hole = std::max<off_t>(::lseek(node.fd, static_cast<off_t>(next), SEEK_HOLE), 0);
    at = std::max(pages_in(static_cast<uint64_t>(hole)) * kPageBytes, next + kPageBytes);
    compare_pages(id, {next, std::min(at, end)}, written, &event);
  }
  const bool grew = end > node.content.size;
  if (!grew && event.pages.empty()) return;
  event.kind = Event::kWrite;
  event.node = id;
  event.allocates |= grew;
  event.size =
      grew ? end : std::min(node.content.size, (event.pages.back().first + 1) * kPageBytes);
  if (written.end == 0) {
    written = {event.pages.empty() ? node.content.size : event.pages[0].first * kPageBytes,
               event.size};
  }
  event.text = call + " " + node.path + range_text(written.begin, written.end);
  if (grew) node.content.size = end;
  trace_.events.push_back(std::move(event));
}

void Recorder::scan_all() {
  scan_names("open");
  for (const NodeId id : files_) scan_file(id, "mapped or stdio write", {}, kNothing);
}

}  // namespace kvstore::check::disk
