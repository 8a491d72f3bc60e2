kvs_library(kvstore_daemon SOURCES backup_finder.cpp daemon.cpp history_choice.cpp next_start.cpp notify.cpp reload.cpp secrets.cpp
  server_options.cpp start_check.cpp storage_choice.cpp
  LINK kvstore_host kvstore_issuers kvstore_runtime kvstore_tls PCH json)
target_link_libraries(kvstore_daemon PRIVATE kvstore_commit Boost::headers nlohmann_json::nlohmann_json)
target_compile_definitions(kvstore_daemon PRIVATE KVS_VERSION="${PROJECT_VERSION}")
kvs_optimise_lightly(kvstore_daemon)

# Adds a program from the current folder's main.cpp.
function(kvs_add_daemon name library)
  add_executable(${name} main.cpp ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/allocator.cpp)
  target_link_libraries(${name} PRIVATE ${library})
  kvs_use_jemalloc(${name})
  kvs_warnings(${name})
endfunction()

kvs_add_daemon(kvstore-server kvstore_daemon)
