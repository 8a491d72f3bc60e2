# The contract of kvstore.transport/1, checked through the ABI alone.  One program, run once per plugin.
kvs_test(transport_test LABEL conformance TIMEOUT 600
  SOURCES node.cpp plugin_file.cpp lifecycle_test.cpp handshake_test.cpp message_test.cpp pressure_test.cpp
          session_test.cpp stream_test.cpp
  LINK kvstore::sdk ${CMAKE_DL_LIBS}
  ENV KVS_TRANSPORT_PLUGIN=$<TARGET_FILE:transport-thrift>)
add_dependencies(transport_test transport-thrift transport-loopback)

kvs_discover_tests(transport_loopback PROGRAM transport_test
  ENV KVS_TRANSPORT_PLUGIN=$<TARGET_FILE:transport-loopback> PROPERTIES LABELS conformance TIMEOUT 600)
