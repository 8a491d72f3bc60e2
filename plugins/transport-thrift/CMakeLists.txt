# transport-thrift.so: kvstore.transport/1 over Apache Thrift.
find_program(KVS_THRIFT_COMPILER thrift REQUIRED)
find_library(KVS_THRIFT_LIBRARY thrift REQUIRED)

set(wire_dir ${CMAKE_CURRENT_BINARY_DIR}/wire)
set(wire_files PeerLink.cpp PeerLink.h peer_link_types.cpp peer_link_types.h)
list(TRANSFORM wire_files PREPEND ${wire_dir}/)
add_custom_command(OUTPUT ${wire_files}
  COMMAND ${CMAKE_COMMAND} -E make_directory ${wire_dir}
  COMMAND ${KVS_THRIFT_COMPILER} --gen cpp:no_skeleton -out ${wire_dir}
          ${CMAKE_CURRENT_SOURCE_DIR}/peer_link.thrift
  DEPENDS peer_link.thrift VERBATIM)

# Generated code: hidden like everything else, but without our warnings.
add_library(transport-thrift-wire OBJECT ${wire_files})
target_compile_options(transport-thrift-wire PRIVATE -w $<$<CXX_COMPILER_ID:GNU>:-fno-gnu-unique>)
target_include_directories(transport-thrift-wire SYSTEM PUBLIC ${wire_dir})
set_target_properties(transport-thrift-wire PROPERTIES
  CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)

kvs_add_plugin(NAME transport-thrift
  SOURCES plugin.cpp transport.cpp server.cpp incoming.cpp peer.cpp lane.cpp tx_stream.cpp channel.cpp
          batch.cpp frame_transport.cpp tls_socket.cpp socket.cpp settings.cpp
  LINK transport-thrift-wire ${KVS_THRIFT_LIBRARY})
# A DNS lookup may finish after the plugin has been unloaded.
target_link_options(transport-thrift PRIVATE -Wl,-z,nodelete)
kvs_warnings(transport-thrift)
# Thrift stores a type byte from the network in an enum before it validates it.
kvs_unchecked_enums(transport-thrift)
kvs_unchecked_enums(transport-thrift-wire)
kvs_precompile(transport-thrift json)
