// examples/storage-lmdb with unsafe flags for mdb_env_open().
//
// The sabotaged plugin calls mdb_env_sync() whenever the host asks for durability, so nothing is
// lost if the disk writes in order.  Only the commits in between are not ordered.
#include <atomic>
#include <cerrno>

#include <kvstore/sdk/plugin.hpp>

#include <lmdb.h>
#include <unistd.h>

#include "wrapper.hpp"

namespace kvstore::sabotage {
namespace {

thread_local bool in_write = false;  // the host has called write()
std::atomic<MDB_env*> written_env;   // the cases have one instance at a time

// KVS_LMDB_WRITEMAP makes the plugin write through its map, with or without the fault.
int open_env(MDB_env* env, const char* path, unsigned flags, mdb_mode_t mode) {
  if (is("lmdb-nosync") || is("lmdb-log-nosync")) flags |= MDB_NOSYNC;
  if (std::getenv("KVS_LMDB_WRITEMAP") != nullptr) flags |= MDB_WRITEMAP;
  if (is("lmdb-mapasync")) flags |= MDB_MAPASYNC;
  if (const int result = mdb_env_open(env, path, flags, mode); result != MDB_SUCCESS) return result;
  // The example notices a file that has lost its end.  A constant size leaves only damage to the
  // tree.
  MDB_envinfo info{};
  int fd = -1;
  mdb_env_info(env, &info);
  mdb_env_get_fd(env, &fd);
  return ::ftruncate(fd, static_cast<off_t>(info.me_mapsize)) == 0 ? MDB_SUCCESS : errno;
}

int commit_txn(MDB_txn* txn) {
  MDB_env* env = mdb_txn_env(txn);
  if (const int result = mdb_txn_commit(txn); result != MDB_SUCCESS) return result;
  written_env = in_write ? env : nullptr;
  return in_write ? MDB_SUCCESS : mdb_env_sync(env, 1);
}

void close_env(MDB_env* env) {
  written_env = nullptr;
  mdb_env_close(env);
}

}  // namespace
}  // namespace kvstore::sabotage

#define mdb_env_open kvstore::sabotage::open_env
#define mdb_env_close kvstore::sabotage::close_env
#define mdb_txn_commit kvstore::sabotage::commit_txn
#include "storage-lmdb/log.hpp"
#include "storage-lmdb/state.hpp"

namespace kvstore::sabotage {
namespace {

void sync_written() {
  MDB_env* env = written_env.exchange(nullptr);
  if (env != nullptr && mdb_env_sync(env, 1) != MDB_SUCCESS)
    throw sdk::Error(KVS_E_IO, "cannot sync");
}

template <typename Write>
void write_then_sync(bool sync, Write&& write) {
  in_write = true;
  write();
  in_write = false;
  if (sync) sync_written();
}

struct Log : lmdb::Log {
  using lmdb::Log::Log;
  void write(const kvs_log_write& w) {
    write_then_sync((w.flags & KVS_LOG_SYNC) != 0, [&] { lmdb::Log::write(w); });
  }
};

struct State : lmdb::State {
  using lmdb::State::State;
  void write(const sdk::Batch& batch) {
    write_then_sync(batch.sync, [&] { lmdb::State::write(batch); });
  }
  kvs_log_id sync() {
    const kvs_log_id durable = lmdb::State::sync();
    sync_written();
    return durable;
  }
};

constexpr kvs_log_api kLog = sdk::log_table<Log>();
constexpr kvs_state_api kState = sdk::state_table<State, lmdb::View, lmdb::Iter, lmdb::Restore>();
constexpr kvs_plugin_manifest kManifest =
    sdk::manifest<kLog, kState>({.id = "test.lmdb",
                                 .version = "0.1.0",
                                 .summary = "LMDB with other flags",
                                 .config_schema = lmdb::kConfigSchema});

}  // namespace
}  // namespace kvstore::sabotage

KVS_PLUGIN_ENTRY(kvstore::sabotage::kManifest)
