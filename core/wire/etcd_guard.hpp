// A file that keeps etcd out of a data directory.  etcd needs a folder of this name.
#pragma once

namespace kvstore::wire {

inline constexpr const char* kEtcdGuardName = "member";
inline constexpr const char* kEtcdGuardText =
    "This directory belongs to kvstore. etcd cannot read it, and would start without any keys.\n"
    "This file prevents that, so keep it. To return to etcd, see 'In place' or 'The way back' in "
    "docs/operate/from-etcd.md.\n";

}  // namespace kvstore::wire
