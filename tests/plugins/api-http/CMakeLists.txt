# Tests specific to api-http, through the ABI and over real HTTP.
kvs_test(api_test LABEL conformance TIMEOUT 600
  SOURCES http_client.cpp lifecycle_test.cpp completion_test.cpp
    kv_test.cpp lease_test.cpp list_test.cpp txn_test.cpp batch_test.cpp delete_range_test.cpp once_test.cpp error_table_test.cpp
    large_value_test.cpp protocol_test.cpp hostile_test.cpp cluster_test.cpp snapshot_test.cpp watch_test.cpp
    waiting_test.cpp web_access_test.cpp
  LINK kvs_fake_engine nlohmann_json::nlohmann_json ${CMAKE_DL_LIBS}
  ENV KVS_API_PLUGIN=$<TARGET_FILE:api-http>
    KVS_SOURCE_DIR=${CMAKE_SOURCE_DIR})
add_dependencies(api_test api-http)
