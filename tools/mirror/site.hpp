// A whole cluster as one side of a mirror.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "base/function_ref.hpp"
#include "kv/mirror/sites.hpp"
#include "mirror/side.hpp"

namespace kvstore::mirror {

// Connections to `default` and to other keyspaces, and their list at the last refresh().  It has no
// other keyspaces if the options select one, or etcd.  Not thread-safe.
class Site {
 public:
  // Connects, and reads the list.
  static client::Result<Site> open(SideOptions options, const client::CancelToken& cancel = {});
  // Reads the status of home(), and the list if it has changed.
  Failure refresh();

  // Returns false if the options or the port select one keyspace, or etcd.
  bool is_cluster() const { return is_cluster_; }
  Side& home() { return home_; }
  const Side& home() const { return home_; }
  // Has the status of each keyspace that read() has reached.
  const kv::Site& view();
  kv::Strings names() const;
  uint64_t listed_version() const { return view_.catalog_version; }

  // Reads the statuses of these keyspaces at once, also after a failure.  `source` is the site from
  // which changes may be copied to them.
  Failure read(const kv::Strings& names, const Site* source = nullptr);
  // Requires that read() has reached it.  It stays valid while the list has that keyspace.
  Side& side(const std::string& name) { return sides_.at(name); }
  SideOptions options_of(const kv::SiteKeyspace& keyspace, const Site* source) const;

  // These change the catalog of a standby.  They fail with "mirror_changed" if it or the role is no
  // longer as at refresh().
  Failure put(const kv::SiteKeyspace& original);
  Failure remove(const std::string& name) { return change({{"name", name}}); }
  bool has_changed_catalog() const { return changed_version_ != view_.catalog_version; }

 private:
  Site(Side home, client::CancelToken cancel)
      : home_(std::move(home)), cancel_(std::move(cancel)) {}
  Failure list();
  Failure change(nlohmann::json request);

  Side home_;
  client::CancelToken cancel_;
  bool is_cluster_ = false;
  kv::Site view_;
  uint64_t changed_version_ = 0;  // of the catalog, after the changes since refresh()
  std::map<std::string, Side> sides_;
};

// Opens the cluster of a side that selects one keyspace.
client::Result<Site> open_cluster_of(const Side& side);
// Returns the error for a command on one keyspace of a whole pair, such as for the verb "switch".
Error inseparable(const char* verb);

struct Sites {
  Site from, to;
};
// Refuses one cluster on both sides.
client::Result<Sites> open_sites(const SideOptions& from, const SideOptions& to,
                                 const client::CancelToken& cancel = {});

// Adds the name to the message, unless it is empty.
Error in_keyspace(const std::string& name, Error error);

// Runs `step` for each index of `names` at once.  Returns one error that names the keyspaces that
// failed, except for an empty name.  It is "mirror_changed" only if all of them are.
Failure in_parallel(const kv::Strings& names, FunctionRef<Failure(size_t)> step);

// Returns a text such as "the keyspaces 'a', 'b' and 20 more".
std::string keyspaces_text(const kv::Strings& names);

}  // namespace kvstore::mirror
