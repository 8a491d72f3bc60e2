add_compile_definitions(DOCTEST_CONFIG_SUPER_FAST_ASSERTS) # much less code for each assertion
add_compile_options(${KVS_TEST_OPTIMISATION})
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0) # there are enough test programs for all cores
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
foreach(group unit grouping datadriven conformance abi plugins node sim cluster fuzz install tidy)
  add_subdirectory(${group})
endforeach()
include(checked_plugins.cmake)

# kvs_python_tests(AREA FOLDER [ARGS pattern...] [ALONE case...] [PROPERTIES ...]): one CTest entry
# AREA.CASE for each case that `run` finds in FOLDER.  See harness/README.md.
function(kvs_python_tests area folder)
  cmake_parse_arguments(ARG "" "" "ARGS;ALONE;PROPERTIES" ${ARGN})
  add_executable(${area}_cases IMPORTED)
  set_target_properties(${area}_cases PROPERTIES IMPORTED_LOCATION ${CMAKE_SOURCE_DIR}/tests/run)
  set(environment KVS_BUILD=${CMAKE_BINARY_DIR})
  if(KVS_SANITIZE)
    list(APPEND environment KVS_SANITIZE=1)
  endif()
  kvs_discover_tests(${area} PROGRAM ${area}_cases ENV ${environment}
    ARGS ${CMAKE_CURRENT_SOURCE_DIR}/${folder} ${ARG_ARGS} ALONE ${ARG_ALONE}
    PROPERTIES LABELS ${area} TIMEOUT 900 SKIP_RETURN_CODE 77 ${ARG_PROPERTIES})
endfunction()

# COST starts long tests first.  See "Parallel runs" in README.md for PROCESSORS.
if(TARGET kvstore-server)
  # On a starved machine, the work pool adds threads, and the peak that this case checks is higher.
  kvs_python_tests(grpc grpc ALONE hostile-unread-responses PROPERTIES COST 80)
  kvs_python_tests(security cluster/security PROPERTIES COST 80)
  kvs_python_tests(routes routes PROPERTIES COST 80)
  kvs_python_tests(cli cli PROPERTIES COST 80)
  kvs_python_tests(etcd_files etcd-files PROPERTIES COST 80)
  kvs_python_tests(releases releases PROPERTIES COST 80)
  kvs_python_tests(ui ui PROPERTIES PROCESSORS 2 COST 95)
  kvs_python_tests(backup backup PROPERTIES COST 90)
  kvs_python_tests(limits limits PROPERTIES COST 90)
  kvs_python_tests(sharding keyspaces PROPERTIES COST 90)
  kvs_python_tests(recovery recovery PROPERTIES COST 90)
  kvs_python_tests(drill drill PROPERTIES PROCESSORS 2 COST 90)
  kvs_python_tests(mirror mirror PROPERTIES COST 90)
  kvs_python_tests(docs docs PROPERTIES COST 90)
  kvs_python_tests(libraries libraries PROPERTIES PROCESSORS 2 COST 95)
  add_executable(library_driver libraries/drivers/driver.cpp)
  target_link_libraries(library_driver PRIVATE kvstore_client nlohmann_json::nlohmann_json)
  kvs_warnings(library_driver)
  add_subdirectory(package)
endif()

# Under a sanitizer, tests are not optimised, except for those that compute much.
foreach(program api_test cluster_test grouping_test kv_test node_cluster_test raft_random_test)
  if(KVS_SANITIZE AND TARGET ${program})
    kvs_optimise_lightly(${program})
  endif()
endforeach()
