set(plugin_dir ${CMAKE_SOURCE_DIR}/plugins/log-file)
kvs_test(log_file_test LABEL conformance
  SOURCES recovery_test.cpp ${plugin_dir}/log.cpp ${plugin_dir}/segment.cpp ${plugin_dir}/block_file.cpp
          ${plugin_dir}/contents.cpp ${plugin_dir}/options.cpp ${plugin_dir}/synced_mark.cpp
  LINK kvstore::sdk PkgConfig::ISAL nlohmann_json::nlohmann_json)
target_include_directories(log_file_test PRIVATE ${plugin_dir})
