find_package(Threads REQUIRED)

kvs_add_plugin(NAME log-file SOURCES plugin.cpp options.cpp log.cpp segment.cpp block_file.cpp contents.cpp
          synced_mark.cpp
  LINK PkgConfig::ISAL Threads::Threads nlohmann_json::nlohmann_json)
kvs_warnings(log-file)
kvs_precompile(log-file json)
