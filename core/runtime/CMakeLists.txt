find_package(Boost REQUIRED)
find_package(Threads REQUIRED)

add_subdirectory(audit)
add_subdirectory(auth)

kvs_library(kvstore_runtime
  SOURCES auth/auth_metrics.cpp auth/auth_startup.cpp auth/auth_verbs.cpp auth/gate.cpp auth/gate_waiting.cpp
          apply_thread.cpp ballast.cpp clock.cpp damage_mark.cpp disk_monitor.cpp durable_file.cpp engine.cpp engine_blob.cpp engine_control.cpp engine_convert.cpp engine_read.cpp engine_txn.cpp engine_watch.cpp
          holdings_file.cpp identity_file.cpp log_thread.cpp node_metrics.cpp peer_authenticator.cpp peer_metrics.cpp raft_thread.cpp recovery.cpp removal_guard.cpp restore_file.cpp restore_pairs.cpp server.cpp server_stop.cpp
          snapshot_streams.cpp state_hasher.cpp storage_directory.cpp storage_limits.cpp transport_host.cpp watch_service.cpp
          key_counts.cpp keyring_file.cpp node_info.cpp listen_check.cpp startup_checks.cpp state_migration.cpp store_opener.cpp
  LINK kvstore_credentials kvstore_node kvstore_plugin kvstore_abi)
target_link_libraries(kvstore_runtime PRIVATE Boost::headers nlohmann_json::nlohmann_json Threads::Threads)
target_link_libraries(kvstore_runtime PUBLIC kvstore_audit)
