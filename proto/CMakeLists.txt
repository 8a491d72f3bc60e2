find_package(Protobuf REQUIRED)

# kvs_proto(NAME FILE...): a library of generated code.  "a/b.proto" provides <a/b.pb.h>.
# A process must not contain it twice: libprotobuf aborts when a file is registered again.
function(kvs_proto name)
  list(TRANSFORM ARGN REPLACE "proto$" pb.cc OUTPUT_VARIABLE sources)
  list(TRANSFORM ARGN REPLACE "proto$" pb.h OUTPUT_VARIABLE headers)
  add_custom_command(OUTPUT ${sources} ${headers} DEPENDS ${ARGN}
    COMMAND protobuf::protoc -I${CMAKE_CURRENT_SOURCE_DIR} --cpp_out=. ${ARGN})
  add_library(${name} STATIC ${sources})
  target_include_directories(${name} SYSTEM PUBLIC ${CMAKE_CURRENT_BINARY_DIR})
  target_link_libraries(${name} PUBLIC protobuf::libprotobuf)
  # The generated files define static variables with equal names.
  set_target_properties(${name} PROPERTIES UNITY_BUILD OFF
    CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
  kvs_optimise_lightly(${name})
endfunction()

kvs_proto(kvstore_etcd_proto
  etcd/auth.proto etcd/authpb.proto etcd/cluster.proto etcd/election.proto etcd/header.proto etcd/kv.proto
  etcd/lease.proto etcd/lock.proto etcd/maintenance.proto etcd/mvcc.proto etcd/watch.proto
  grpc/health.proto grpc/reflection.proto)
kvs_proto(kvstore_proto kvstore.proto)
if(KVS_SANITIZE MATCHES thread)
  target_compile_options(kvstore_proto PUBLIC -include${CMAKE_CURRENT_SOURCE_DIR}/tsan_layout.hpp)
endif()

add_library(kvstore_proto_documents STATIC documents.cpp)
target_include_directories(kvstore_proto_documents PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(kvstore_proto_documents PUBLIC kvstore_proto kvstore::sdk nlohmann_json::nlohmann_json)
set_target_properties(kvstore_proto_documents PROPERTIES CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
target_compile_options(kvstore_proto_documents PRIVATE $<$<CXX_COMPILER_ID:GNU>:-fno-gnu-unique>)
kvs_warnings(kvstore_proto_documents)
kvs_optimise_lightly(kvstore_proto_documents)
