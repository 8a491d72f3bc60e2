# Kept out of the plugin directory, because only bench/engine loads it.
kvs_add_plugin(NAME engine-load SOURCES engine_load.cpp
  LINK nlohmann_json::nlohmann_json Threads::Threads OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
kvs_warnings(engine-load)

find_package(PkgConfig REQUIRED)
find_package(Protobuf REQUIRED)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
add_executable(grpc-load grpc-load/connection.cpp grpc-load/main.cpp grpc-load/requests.cpp
  grpc-load/response.cpp grpc-load/results.cpp grpc-load/run.cpp)
target_link_libraries(grpc-load PRIVATE PkgConfig::NGHTTP2 protobuf::libprotobuf nlohmann_json::nlohmann_json)
# Kept out of bin/, because only bench/against-etcd runs it.
set_target_properties(grpc-load PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
kvs_warnings(grpc-load)
