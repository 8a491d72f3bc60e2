# Tests specific to storage-leveldb: reclaiming deleted pairs, interrupted writes and unreadable blocks.
set(plugin_dir ${CMAKE_SOURCE_DIR}/plugins/storage-leveldb)
kvs_test(storage_leveldb_test LABEL conformance
  SOURCES reclaimer_test.cpp redo_test.cpp unreadable_block_test.cpp
          ${plugin_dir}/log.cpp ${plugin_dir}/layers.cpp ${plugin_dir}/value_files.cpp ${plugin_dir}/database.cpp ${plugin_dir}/env.cpp ${plugin_dir}/files.cpp
          ${plugin_dir}/options.cpp ${plugin_dir}/reclaimer.cpp ${plugin_dir}/salvage.cpp ${plugin_dir}/space_budget.cpp ${plugin_dir}/torn_tail.cpp ${plugin_dir}/write_batch.cpp
          ${plugin_dir}/change_buffer.cpp ${plugin_dir}/state_batch.cpp
  LINK kvstore::sdk ${LEVELDB_LIBRARY} ${SNAPPY_LIBRARY} PkgConfig::ISAL nlohmann_json::nlohmann_json)
target_include_directories(storage_leveldb_test PRIVATE ${plugin_dir})

# tests/checked_plugins.cmake registers these cases.
kvs_check_program(storage-leveldb-check SOURCES buffer_cases.cpp value_cases.cpp PARTS check_drivers check_disk_model)
