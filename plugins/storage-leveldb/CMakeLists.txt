find_library(LEVELDB_LIBRARY leveldb REQUIRED)
find_library(SNAPPY_LIBRARY snappy REQUIRED)
find_path(XXHASH_INCLUDE_DIR xxhash.h REQUIRED)
find_package(Threads REQUIRED)

kvs_add_plugin(NAME storage-leveldb
  SOURCES plugin.cpp options.cpp env.cpp torn_tail.cpp files.cpp reclaimer.cpp space_budget.cpp write_batch.cpp database.cpp log.cpp state.cpp state_batch.cpp
          change_buffer.cpp layers.cpp pending_write.cpp salvage.cpp scrubber.cpp write_back.cpp value_files.cpp value_collector.cpp writer_cache.cpp
  LINK ${LEVELDB_LIBRARY} ${SNAPPY_LIBRARY} PkgConfig::ISAL Threads::Threads nlohmann_json::nlohmann_json)
kvs_warnings(storage-leveldb)
kvs_precompile(storage-leveldb json)
