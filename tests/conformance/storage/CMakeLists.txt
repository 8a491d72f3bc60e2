# The contract of kvstore.log/1 and kvstore.state/1, checked through the ABI alone.
find_package(Threads REQUIRED)
add_executable(storage-conformance
  runner.cpp plugin_file.cpp interpose.cpp log_model.cpp log_driver.cpp state_model.cpp state_driver.cpp
  scripts.cpp plugin_cases.cpp open_cases.cpp log_cases.cpp log_edge_cases.cpp state_cases.cpp
  iterator_cases.cpp restore_cases.cpp concurrency_cases.cpp durability_cases.cpp crash_cases.cpp
  fault_cases.cpp random_cases.cpp space_cases.cpp buffer_cases.cpp)
target_link_libraries(storage-conformance PRIVATE kvstore::sdk Threads::Threads ${CMAKE_DL_LIBS})
target_include_directories(storage-conformance PRIVATE ${CMAKE_SOURCE_DIR}/tests)
# Plugins bind to the program's own fsync, write, ... (interpose.cpp).
set_target_properties(storage-conformance PROPERTIES ENABLE_EXPORTS ON)
kvs_warnings(storage-conformance)

# kvs_storage_conformance(PLUGIN [ARGS ...]): a CTest entry for each case that applies to the plugin.
function(kvs_storage_conformance plugin)
  string(REPLACE "-" "_" area ${plugin})
  kvs_discover_tests(${area} PROGRAM storage-conformance ARGS --plugin $<TARGET_FILE:${plugin}> ${ARGN}
    PROPERTIES LABELS conformance TIMEOUT 1200)
  add_dependencies(storage-conformance ${plugin})
endfunction()

# Small buffers and write-ahead files, so that switches, flushes and checkpoints happen in every case.
kvs_storage_conformance(storage-leveldb --other $<TARGET_FILE:storage-sqlite>
  --config [[{"write_buffer_bytes": 65536, "max_file_bytes": 1048576}]])
kvs_storage_conformance(storage-sqlite --other $<TARGET_FILE:storage-leveldb>
  --config [[{"wal_checkpoint_bytes": 65536, "wal_bytes_max": 1048576}]])
kvs_storage_conformance(log-file --other $<TARGET_FILE:storage-leveldb>
  --config [[{"segment_bytes": 65536}]])
kvs_storage_conformance(storage-memory --memory)
