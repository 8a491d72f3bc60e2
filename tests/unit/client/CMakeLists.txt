find_package(Poco REQUIRED COMPONENTS Foundation Net)

kvs_test(client_test LABEL unit
  SOURCES async_test.cpp cluster_test.cpp failover_test.cpp request_id_test.cpp requests_test.cpp answers_test.cpp txn_test.cpp
    credentials_test.cpp nearest_test.cpp recipes_test.cpp scripted_server.cpp ../../support/fake_names.cpp
  LINK kvstore_client nlohmann_json::nlohmann_json Poco::Net Poco::Foundation)

target_include_directories(client_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/../../../client)

kvs_test(client_cli_test LABEL unit
  SOURCES commands_test.cpp completion_test.cpp import_test.cpp options_test.cpp display_test.cpp progress_test.cpp
    snapshot_test.cpp time_text_test.cpp value_io_test.cpp watch_test.cpp scripted_server.cpp
  LINK kvstore_client_cli kvstore_wire nlohmann_json::nlohmann_json Poco::Net Poco::Foundation)

kvs_test(client_bench_test LABEL unit
  SOURCES bench_test.cpp bench_run_test.cpp scripted_server.cpp ../../support/fake_names.cpp
  LINK kvstore_client_cli nlohmann_json::nlohmann_json Poco::Net Poco::Foundation)

kvs_test(client_text_test LABEL unit SOURCES text_test.cpp LINK kvstore_client kvstore::sdk)
target_include_directories(client_text_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR}/../../../client/lib)

kvs_test(client_backup_test LABEL unit SOURCES backup_test.cpp LINK kvstore_client_backup)
kvs_test(client_etcd_test LABEL unit SOURCES etcd_test.cpp LINK kvstore_client_etcd)
kvs_test(client_restore_test LABEL unit SOURCES restore_test.cpp LINK kvstore_client_restore)
