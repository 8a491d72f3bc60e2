find_path(XXHASH_INCLUDE_DIR xxhash.h REQUIRED)

kvs_add_plugin(NAME storage-sqlite
  SOURCES plugin.cpp options.cpp sqlite.cpp open_mark.cpp log.cpp pair_writer.cpp generation.cpp state.cpp
  LINK SQLite3::SQLite3 nlohmann_json::nlohmann_json)
kvs_warnings(storage-sqlite)
kvs_precompile(storage-sqlite json)
