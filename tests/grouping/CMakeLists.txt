# Runs the state machine on every engine, with logs split into groups in different ways. It uses
# little of the runtime, so that it builds quickly with sanitizers.
kvs_test(grouping_test LABEL unit
  SOURCES grouping_test.cpp ../unit/runtime/plugin_set.cpp
          ${CMAKE_SOURCE_DIR}/core/runtime/clock.cpp
  LINK kvstore_kv kvstore_plugin ${CMAKE_DL_LIBS}
  ENV KVS_LEVELDB_PLUGIN=$<TARGET_FILE:storage-leveldb>
      KVS_SQLITE_PLUGIN=$<TARGET_FILE:storage-sqlite>)
add_dependencies(grouping_test storage-leveldb storage-sqlite)
