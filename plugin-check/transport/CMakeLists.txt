# The tests of transport-thrift use the node too.
kvs_check_library(check_transport_node SOURCES node.cpp)
kvs_check_library(check_transport
  SOURCES cases.cpp lifecycle_cases.cpp handshake_cases.cpp message_cases.cpp pressure_cases.cpp session_cases.cpp
    stream_cases.cpp speed_cases.cpp)
