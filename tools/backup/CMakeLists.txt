find_package(ZLIB REQUIRED)

kvs_library(kvstore_client_backup
  SOURCES catalog.cpp change_file.cpp destination.cpp directory.cpp mounts.cpp rclone.cpp retention.cpp
    rule_changes.cpp store.cpp
  LINK kvstore_client_common kvstore_seal kvstore_wire)
target_link_libraries(kvstore_client_backup PRIVATE kvstore::sdk PkgConfig::ISAL ZLIB::ZLIB nlohmann_json::nlohmann_json)
kvs_optimise_lightly(kvstore_client_backup)

kvs_library(kvstore_client_backup_agent PCH json
  SOURCES agent/agent.cpp agent/base_taker.cpp agent/cluster_agent.cpp agent/history_check.cpp agent/lease_ttls.cpp
    agent/monitor.cpp agent/owners.cpp agent/recent_files.cpp agent/recorder.cpp agent/rule_reader.cpp
    agent/session.cpp manifest.cpp
  LINK kvstore_client kvstore_client_backup kvstore_client_metrics kvstore_sdk kvstore_wire nlohmann_json::nlohmann_json)
target_include_directories(kvstore_client_backup_agent PUBLIC ${CMAKE_SOURCE_DIR}/client)
kvs_optimise_lightly(kvstore_client_backup_agent)
