// Opens the log and the state of a data directory in two steps, so that the formats of both are
// checked before an engine changes a file.
#pragma once

#include <mutex>

#include "base/status.hpp"
#include "data_dir/layout.hpp"
#include "plugin/log_store.hpp"
#include "plugin/state_store.hpp"
#include "runtime/disk/keyring_file.hpp"
#include "runtime/disk/storage_directory.hpp"
#include "runtime/options.hpp"

namespace kvstore::node::runtime {

// Lifecycle: claim(), then open(). Close the stores before destroying this object, which holds the
// locks of their directories.
class StoreOpener {
 public:
  // Changes no existing file. `is_fresh`: there is no node.json, so the stores may be created.
  // `restores`: a snapshot file waits, and an interrupted restore may have created them.
  Status claim(const ReplicaOptions& options, bool is_fresh, bool restores);
  Status open(const ReplicaOptions& options, const KeyringFile& keys, plugin::LogStore* log,
              plugin::StateStore* state);
  // For a single store, call these instead.  The journal is a log.
  Status claim_log(const ReplicaOptions& options, bool may_create,
                   const char* folder = layout::kLog);
  Status claim_state(const ReplicaOptions& options, bool may_create);
  Status open_log(const ReplicaOptions& options, const KeyringFile& keys, plugin::LogStore* log);
  Status open_state(const ReplicaOptions& options, const KeyringFile& keys,
                    plugin::StateStore* state);
  // Claims and opens a single store with KVS_STORAGE_SALVAGE, if its plugin knows that.
  Status open_damaged(const ReplicaOptions& options, const KeyringFile& keys,
                      plugin::LogStore* log);
  Status open_damaged(const ReplicaOptions& options, const KeyringFile& keys,
                      plugin::StateStore* state);
  // See StorageDirectory::check_in_place().  [any-thread]
  Status check_in_place() const;
  // Lets the state use its plugin's next format, if no earlier release supports a cluster of this
  // feature level.  A failure is only logged, because the older format works too.  [any-thread]
  void upgrade_state(uint32_t feature_level, plugin::StateStore* state);

 private:
  StorageDirectory log_dir_, state_dir_;
  std::once_flag upgraded_;
};

// One store, and the lock of its folder.
template <typename Store>
struct SingleStore {
  Status open(const ReplicaOptions& options, const KeyringFile& keys, bool creates) {
    if constexpr (std::is_same_v<Store, plugin::LogStore>) {
      if (Status s = folder.claim_log(options, creates); !s.ok()) return s;
      return folder.open_log(options, keys, &store);
    } else {
      if (Status s = folder.claim_state(options, creates); !s.ok()) return s;
      return folder.open_state(options, keys, &store);
    }
  }

  StoreOpener folder;
  Store store;
};

}  // namespace kvstore::node::runtime
