# Tests specific to transport-thrift: its wire format, limits and options.
set(plugin_dir ${CMAKE_SOURCE_DIR}/plugins/transport-thrift)
kvs_test(transport_thrift_test LABEL conformance
  SOURCES wire_test.cpp unknown_peer_test.cpp limit_test.cpp option_test.cpp socket_test.cpp lookup_test.cpp
          direct_send_test.cpp stock_peer.cpp ${CMAKE_SOURCE_DIR}/tests/support/fake_names.cpp ${plugin_dir}/socket.cpp
  LINK check_kit check_transport_node kvstore::sdk transport-thrift-wire ${KVS_THRIFT_LIBRARY} ${CMAKE_DL_LIBS}
  ENV KVS_TRANSPORT_PLUGIN=$<TARGET_FILE:transport-thrift>)
target_include_directories(transport_thrift_test PRIVATE ${CMAKE_SOURCE_DIR}/plugin-check ${plugin_dir})
add_dependencies(transport_thrift_test transport-thrift)
