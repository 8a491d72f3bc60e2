kvs_test(runtime_test LABEL unit
  SOURCES ballast_test.cpp damage_mark_test.cpp disk_blame_test.cpp disk_monitor_test.cpp engine_call_test.cpp engine_test.cpp engine_txn_test.cpp holdings_file_test.cpp identity_file_test.cpp peer_metrics_test.cpp peer_sessions_test.cpp
          key_counts_test.cpp load_test.cpp plugin_set.cpp raft_thread_test.cpp recovery_test.cpp restore_test.cpp server_fixture.cpp server_test.cpp state_hasher_test.cpp storage_directory_test.cpp snapshot_blob_test.cpp thread_pool_test.cpp watch_test.cpp
  LINK kvstore_runtime nlohmann_json::nlohmann_json ${CMAKE_DL_LIBS}
  ENV KVS_STORAGE_PLUGIN=$<TARGET_FILE:storage-memory>
      KVS_TRANSPORT_PLUGIN=$<TARGET_FILE:transport-loopback>)
add_dependencies(runtime_test storage-memory transport-loopback)

kvs_test(peer_authenticator_test LABEL unit SOURCES peer_authenticator_test.cpp LINK kvstore_runtime)
kvs_test(authenticator_test LABEL unit SOURCES authenticator_test.cpp LINK kvstore_credentials)

kvs_test(keyspaces_test LABEL unit SOURCES keyspace_faults_test.cpp keyspaces_test.cpp plugin_set.cpp server_fixture.cpp
  LINK kvstore_runtime nlohmann_json::nlohmann_json ${CMAKE_DL_LIBS}
  ENV KVS_STORAGE_PLUGIN=$<TARGET_FILE:storage-leveldb>
      KVS_TRANSPORT_PLUGIN=$<TARGET_FILE:transport-loopback>)
add_dependencies(keyspaces_test storage-leveldb transport-loopback)
