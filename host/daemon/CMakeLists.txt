find_package(Boost REQUIRED)

kvs_library(kvstore_daemon SOURCES daemon.cpp notify.cpp salvage.cpp secrets.cpp server_options.cpp
  LINK kvstore_host kvstore_runtime kvstore_tls PCH json)
target_link_libraries(kvstore_daemon PRIVATE kvstore_commit Boost::headers nlohmann_json::nlohmann_json)

add_executable(kvstore-server main.cpp)
target_link_libraries(kvstore-server PRIVATE kvstore_daemon)
target_compile_definitions(kvstore_daemon PRIVATE KVS_VERSION="${PROJECT_VERSION}")
if(NOT KVS_SANITIZE) # sanitizers provide their own allocator
  find_package(PkgConfig REQUIRED)
  pkg_check_modules(JEMALLOC REQUIRED IMPORTED_TARGET jemalloc)
  target_link_libraries(kvstore-server PRIVATE PkgConfig::JEMALLOC)
endif()
kvs_warnings(kvstore-server)
