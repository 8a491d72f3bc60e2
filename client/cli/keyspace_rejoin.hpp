// The rejoin of one keyspace, in one or more former clusters.
#pragma once

#include <string>
#include <vector>

#include "lost_writes.hpp"
#include "run.hpp"

namespace kvstore::cli {

// Lifecycle: add() each former side, which changes nothing.  Then fence(), and finish().
class KeyspaceRejoin {
 public:
  // Borrows all sides.  It appends the commands that repeat the lost writes to `imports`.  If
  // it `is_part` of a whole cluster and has lost nothing, it leaves no file.
  KeyspaceRejoin(const Options& options, mirror::Side* primary, std::string* imports, Io& io,
                 bool is_part = false)
      : options_(options),
        io_(io),
        primary_(*primary),
        planned_(primary->status()),
        imports_(*imports),
        is_part_(is_part) {}

  // The code of the error is "done" if it already is a standby of the primary.
  mirror::Failure add(mirror::Side* former, const std::string& path, bool is_whole = false);
  // Fails if a cluster that has replaced the primary was not added.
  mirror::Failure check_successor() const;
  // Promotes the primary if that is needed, and stops the writers of the others.
  mirror::Failure fence();
  // Saves the lost writes, and makes the others standbys.
  mirror::Failure finish();
  bool is_empty() const { return formers_.empty(); }

 private:
  struct Former {
    mirror::Side* side;
    std::string path;
    bool own_rules;
    bool knows_fork;  // the new roles may hide that one side ran from old disks
    bool is_whole;
  };

  mirror::Failure fence(mirror::Side& former);
  mirror::Failure promote(const kv::PromoteStep& step, const mirror::Side& former);
  mirror::Failure make_standby(const Former& former);
  void add_import(const char* flags, const std::string& path);
  void print(const Former& former, const LostWrites& lost);

  const Options& options_;
  Io& io_;
  mirror::Side& primary_;
  const kv::MirrorSide planned_;  // the primary's status at the start
  std::string& imports_;
  const bool is_part_;
  std::vector<Former> formers_;
};

// Fails if the caller may not change the role, or the keys must not go to this file.
mirror::Failure check_savable(mirror::Side& former, const std::string& path);

}  // namespace kvstore::cli
