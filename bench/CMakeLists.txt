# Kept out of the plugin directory, because only bench/engine loads it.
kvs_add_plugin(NAME engine-load SOURCES engine_load.cpp
  LINK nlohmann_json::nlohmann_json Threads::Threads OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
kvs_warnings(engine-load)

find_package(PkgConfig REQUIRED)
find_package(Protobuf REQUIRED)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
find_package(OpenSSL REQUIRED)
add_executable(grpc-load grpc-load/connection.cpp grpc-load/kubernetes.cpp grpc-load/main.cpp grpc-load/requests.cpp
  grpc-load/response.cpp grpc-load/results.cpp grpc-load/run.cpp grpc-load/socket.cpp grpc-load/type_client.cpp)
target_link_libraries(grpc-load PRIVATE kvstore_sdk OpenSSL::SSL PkgConfig::NGHTTP2 protobuf::libprotobuf
  nlohmann_json::nlohmann_json)
# Kept out of bin/, because only the benchmarks run it.
set_target_properties(grpc-load PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
kvs_warnings(grpc-load)
