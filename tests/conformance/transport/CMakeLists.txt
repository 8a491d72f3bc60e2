# The contract of kvstore.transport/1, checked through the ABI alone.  One program, run once per plugin.
kvs_test(conformance_transport_thrift LABEL conformance TIMEOUT 600
  SOURCES node.cpp plugin_file.cpp lifecycle_test.cpp handshake_test.cpp message_test.cpp pressure_test.cpp
          session_test.cpp stream_test.cpp
  LINK kvstore::sdk ${CMAKE_DL_LIBS}
  ENV KVS_TRANSPORT_PLUGIN=$<TARGET_FILE:transport-thrift>)
add_dependencies(conformance_transport_thrift transport-thrift transport-loopback)

add_test(NAME conformance_transport_loopback COMMAND conformance_transport_thrift)
set_tests_properties(conformance_transport_loopback PROPERTIES LABELS conformance TIMEOUT 600
  ENVIRONMENT KVS_TRANSPORT_PLUGIN=$<TARGET_FILE:transport-loopback>)
