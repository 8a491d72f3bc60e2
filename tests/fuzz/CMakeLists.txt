# Fuzz targets: one program with all of them, driven by stored inputs and seeded mutations (fuzz_replay,
# any compiler) or by libFuzzer (kvs_fuzz, with KVS_FUZZ; see scripts/fuzz).
find_package(Poco REQUIRED COMPONENTS Foundation Net)

# fuzz_part(NAME SOURCES ... LINK ... [INCLUDE ...]): the targets of one library, with its include paths.
function(fuzz_part name)
  cmake_parse_arguments(ARG "" "" "SOURCES;LINK;INCLUDE" ${ARGN})
  add_library(${name} OBJECT ${ARG_SOURCES})
  target_include_directories(${name} PRIVATE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/core ${CMAKE_SOURCE_DIR}/tests
    ${ARG_INCLUDE})
  target_link_libraries(${name} PUBLIC ${ARG_LINK})
  kvs_warnings(${name})
endfunction()

set(plugins ${CMAKE_SOURCE_DIR}/plugins)
fuzz_part(fuzz_core
  SOURCES targets.cpp plain_crc32c.cpp wire_targets.cpp kv_targets.cpp node_targets.cpp
  LINK kvstore_runtime Boost::headers)
fuzz_part(fuzz_host SOURCES host_targets.cpp LINK kvstore_host)
fuzz_part(fuzz_http SOURCES http_text_targets.cpp http_server_targets.cpp LINK api_http kvs_fake_engine)
# These programs must not also load the plugin: libprotobuf aborts if a file is registered twice.
fuzz_part(fuzz_grpc SOURCES grpc_targets.cpp LINK api_grpc)
fuzz_part(fuzz_thrift
  SOURCES thrift_targets.cpp ${plugins}/transport-thrift/batch.cpp
    ${plugins}/transport-thrift/frame_transport.cpp ${plugins}/transport-thrift/incoming.cpp
    ${plugins}/transport-thrift/settings.cpp ${plugins}/transport-thrift/socket.cpp
    ${plugins}/transport-thrift/tls_socket.cpp
  INCLUDE ${plugins}/transport-thrift
  LINK kvstore::sdk transport-thrift-wire ${KVS_THRIFT_LIBRARY} nlohmann_json::nlohmann_json)
kvs_unchecked_enums(fuzz_thrift)
fuzz_part(fuzz_storage
  SOURCES storage_targets.cpp ${plugins}/storage-leveldb/database.cpp ${plugins}/storage-leveldb/env.cpp
    ${plugins}/storage-leveldb/files.cpp ${plugins}/storage-leveldb/reclaimer.cpp ${plugins}/storage-leveldb/space_budget.cpp ${plugins}/storage-leveldb/torn_tail.cpp
    ${plugins}/storage-leveldb/options.cpp ${plugins}/storage-leveldb/change_buffer.cpp ${plugins}/storage-leveldb/state_batch.cpp
    ${plugins}/storage-leveldb/salvage.cpp ${plugins}/storage-leveldb/write_batch.cpp
  INCLUDE ${plugins}/storage-leveldb
  LINK kvstore_runtime kvstore::sdk ${LEVELDB_LIBRARY} PkgConfig::ISAL nlohmann_json::nlohmann_json)
fuzz_part(fuzz_client
  SOURCES client_targets.cpp INCLUDE ${CMAKE_SOURCE_DIR}/client/lib ${CMAKE_SOURCE_DIR}/client
  LINK kvstore_client kvstore_client_cli kvstore::sdk nlohmann_json::nlohmann_json Poco::Net Poco::Foundation)
fuzz_part(fuzz_etcd SOURCES etcd_targets.cpp LINK kvstore_client_etcd)
# An object library does not propagate the objects of its dependencies.
set(parts fuzz_core fuzz_host fuzz_http fuzz_grpc fuzz_thrift fuzz_storage fuzz_client fuzz_etcd transport-thrift-wire)

add_executable(fuzz_replay replay_main.cpp)
target_include_directories(fuzz_replay PRIVATE ${CMAKE_SOURCE_DIR}/core ${CMAKE_SOURCE_DIR}/tests)
target_link_libraries(fuzz_replay PRIVATE ${parts})
target_compile_definitions(fuzz_replay PRIVATE KVS_FUZZ_CORPUS="${CMAKE_CURRENT_SOURCE_DIR}/corpus")
kvs_warnings(fuzz_replay)
kvs_discover_tests(fuzz PROGRAM fuzz_replay
  PROPERTIES LABELS fuzz TIMEOUT 300)

if(KVS_FUZZ)
  add_executable(kvs_fuzz libfuzzer_main.cpp)
  target_include_directories(kvs_fuzz PRIVATE ${CMAKE_SOURCE_DIR}/core)
  target_link_libraries(kvs_fuzz PRIVATE ${parts})
  target_link_options(kvs_fuzz PRIVATE -fsanitize=fuzzer)
endif()
