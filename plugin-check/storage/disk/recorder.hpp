// Records the Trace of a directory tree.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "trace.hpp"

namespace kvstore::check::disk {

// Intercepted calls tell the recorder when to look.  It then compares the files with its own copy,
// so it also finds changes that were made through mapped files or stdio.  It compares everything at
// each sync, each change of metadata and each mark.
//
// Only one may exist at a time.  Create it before the plugin opens its files, and destroy it after
// the plugin has closed them: closing the recorder's descriptors releases POSIX locks.
class Recorder final : private interpose::Observer {
 public:
  // Begins a trace in which the present content of `dir` is durable.
  explicit Recorder(const std::string& dir);
  // Continues the trace of a killed process.  Creates `dir` with the files that the process left.
  // Changes that were not durable in `earlier` are still not durable.
  Recorder(const std::string& dir, Trace earlier);
  Recorder(const Recorder&) = delete;
  Recorder& operator=(const Recorder&) = delete;
  ~Recorder();

  // Adds a kMark after everything that has happened.  Returns the number of events.  Thread-safe.
  size_t mark(const std::string& text);
  // Returns a copy of the trace up to now.  Throws if a file could not be read.  Thread-safe.
  Trace trace();

 private:
  struct Node {
    int fd = -1;                     // also prevents the reuse of the inode number
    std::string path = "(no name)";  // relative; the latest name
    Content content;
    std::map<std::string, NodeId> entries;
  };

  void before_write() override;
  void on_write(const char* call, const struct stat& file, interpose::Range range) override;
  void before_metadata() override;
  void on_metadata(const char* call) override;
  void on_sync(const char* call, const std::string& path, interpose::Range range,
               interpose::SyncScope scope) override;

  NodeId find(const struct stat& file) const;
  NodeId adopt(int dir_fd, const std::string& name, NodeId id);
  void note_error(const char* action, const std::string& path);
  void scan_directory(NodeId dir, Event* event);
  void scan_names(const std::string& call);
  uint64_t scan_size(NodeId id, const std::string& call, bool may_grow);
  void scan_file(NodeId id, const std::string& call, interpose::Range range,
                 interpose::Range written);
  void compare_pages(NodeId id, interpose::Range range, interpose::Range written, Event* event);
  void scan_all();

  const interpose::FastSyncs fast_syncs_;
  Trace trace_;
  std::vector<Node> nodes_;  // by NodeId
  std::map<std::pair<dev_t, ino_t>, NodeId> by_inode_;
  std::vector<NodeId> files_;  // those that have a name
  std::vector<char> buffer_;
  std::string error_;  // the first one; it cannot be thrown through the plugin
};

}  // namespace kvstore::check::disk
