find_package(Threads REQUIRED)

add_subdirectory(audit)
add_subdirectory(auth)

kvs_library(kvstore_runtime
  SOURCES clock.cpp listen_check.cpp node_info.cpp raft_loop.cpp raft_thread.cpp server.cpp server_failures.cpp
          thread_pool.cpp
          auth/auth_metrics.cpp auth/auth_startup.cpp auth/auth_verbs.cpp auth/first_catch_up.cpp auth/gate.cpp
          auth/gate_waiting.cpp
          conversion/conversion.cpp conversion/staged_stores.cpp conversion/store_copy.cpp
          disk/ballast.cpp disk/copy_space.cpp disk/disk_monitor.cpp disk/etcd_folder.cpp disk/file_keeper.cpp
          disk/holdings_file.cpp disk/keyring_file.cpp disk/startup_checks.cpp disk/storage_directory.cpp
          engine/engine.cpp engine/engine_blob.cpp engine/engine_control.cpp engine/engine_convert.cpp
          engine/engine_history.cpp engine/engine_read.cpp engine/engine_txn.cpp engine/engine_watch.cpp
          engine/key_counts.cpp engine/mirror_verbs.cpp engine/snapshot_export.cpp engine/watch_service.cpp
          keyspaces/disk_blame.cpp keyspaces/engine_router.cpp keyspaces/hosted_replica.cpp keyspaces/quarantine.cpp
          keyspaces/replica_host.cpp keyspaces/replica_host_damage.cpp keyspaces/replica_registry.cpp
          keyspaces/shared_log.cpp keyspaces/shared_sender.cpp
          load/load_monitor.cpp load/rate_limiter.cpp load/request_meter.cpp load/usage_table.cpp
          peers/peer_authenticator.cpp peers/peer_metrics.cpp peers/transport_host.cpp
          repair/node_repair.cpp
          replica/apply_thread.cpp replica/etcd_metrics.cpp replica/kept_views.cpp replica/log_thread.cpp
          replica/log_writer.cpp replica/mender.cpp replica/node_metrics.cpp replica/repair_tools.cpp
          replica/replica.cpp replica/snapshot_streams.cpp replica/store_verifier.cpp
          salvage/replica_salvage.cpp salvage/salvage.cpp salvage/tolerant_copy.cpp
          stores/new_stores.cpp stores/recovery.cpp stores/replica_files.cpp stores/restore_catalog.cpp
          stores/restore_file.cpp stores/restore_pairs.cpp stores/state_migration.cpp stores/stopped_replica.cpp
          stores/storage_limits.cpp stores/store_opener.cpp stores/stored_log.cpp
  LINK kvstore_credentials kvstore_controller kvstore_data_dir kvstore_plugin kvstore_abi)
target_link_libraries(kvstore_runtime PRIVATE kvstore_etcd_export Boost::headers nlohmann_json::nlohmann_json Threads::Threads)
target_link_libraries(kvstore_runtime PUBLIC kvstore_audit)
