add_compile_definitions(DOCTEST_CONFIG_SUPER_FAST_ASSERTS) # much less code for each assertion
add_compile_options(${KVS_TEST_OPTIMISATION})
if(KVS_SANITIZE) # gcc 12 gives false warnings for instrumented code; the other presets keep -Werror
  list(APPEND KVS_CXX_WARNINGS -Wno-error -Wno-maybe-uninitialized)
endif()
add_library(kvs_test_main STATIC support/main.cpp)
target_include_directories(kvs_test_main PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/core)

# The arguments that give kvstore-plugin-check a client of api-http.
foreach(command put get watch)
  list(APPEND KVS_HTTP_CLIENT_ARGS --${command}-command "'${CMAKE_SOURCE_DIR}/tests/plugins/api-http/client' ${command}")
endforeach()

add_subdirectory(support/history)
add_subdirectory(support/io_faults)
add_subdirectory(support/raft)
add_subdirectory(support/sim)
foreach(group unit grouping datadriven conformance abi plugins node sim cluster grpc ui docs fuzz install package tidy)
  add_subdirectory(${group})
endforeach()
include(checked_plugins.cmake)

# Under a sanitizer, tests are not optimised, except for those that compute much.
foreach(program api_test cluster_test grouping_test kv_test node_cluster_test raft_random_test)
  if(KVS_SANITIZE AND TARGET ${program})
    kvs_optimise_lightly(${program})
  endif()
endforeach()
