if(NOT TARGET kvstore-server)
  return()
endif()
find_package(Poco REQUIRED COMPONENTS Foundation Net)

add_executable(cluster_test
  cluster.cpp node.cpp backup_test.cpp crash_test.cpp flow_test.cpp history_test.cpp import_test.cpp lock_test.cpp refusal_test.cpp requests_test.cpp txn_test.cpp two_clusters_test.cpp
  values_test.cpp watch_test.cpp
  cost/cost_test.cpp cost/system_calls.cpp
  faults/disk.cpp faults/machine.cpp faults/network.cpp faults/packet_network.cpp
  faults/proxy_network.cpp faults/fault_cluster.cpp faults/nemesis.cpp faults/roster.cpp faults/workload.cpp
  faults/damage.cpp
  faults/damage_test.cpp
  faults/errno_test.cpp
  faults/filling_test.cpp
  faults/machine_test.cpp
  faults/page_cache_test.cpp
  faults/random_test.cpp
  faults/service_test.cpp
  faults/space_test.cpp
  engines_test.cpp
  hostile_test.cpp
  lease_test.cpp
  limits_test.cpp
  name_test.cpp
  operation_test.cpp
  slow_client_test.cpp
  waiting_test.cpp
  surface/golden.cpp surface/golden_test.cpp surface/metrics_test.cpp surface/openapi_test.cpp
  surface/reads_test.cpp surface/stream_test.cpp)
target_include_directories(cluster_test PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(cluster_test PRIVATE
  kvs_test_main kvs_history kvs_io_faults kvstore_client kvstore_host Poco::Net Poco::Foundation Threads::Threads)
target_compile_definitions(cluster_test PRIVATE KVS_SOURCE_DIR="${CMAKE_SOURCE_DIR}"
  KVS_SERVER_DEFAULT="$<TARGET_FILE:kvstore-server>" KVS_CLIENT_DEFAULT="$<TARGET_FILE:kvstore-client>"
  KVS_STORAGE_LMDB="$<TARGET_FILE:storage-lmdb>")
kvs_warnings(cluster_test)
kvs_precompile(cluster_test test)
add_dependencies(cluster_test
  kvstore-server kvstore-client log-file storage-leveldb storage-lmdb storage-sqlite transport-thrift api-http)

add_library(kvs_count_allocations MODULE cost/count_allocations.c)
target_link_libraries(kvs_count_allocations PRIVATE ${CMAKE_DL_LIBS})
kvs_warnings(kvs_count_allocations)
add_dependencies(cluster_test kvs_count_allocations)
target_compile_definitions(cluster_test PRIVATE
  KVS_COUNT_ALLOCATIONS_LIBRARY="$<TARGET_FILE:kvs_count_allocations>")

set(properties LABELS cluster TIMEOUT 600 PROCESSORS 2 COST 100 SKIP_RETURN_CODE 77)
# The filled disks take several GiB of memory.  The 600 clients of a burst would starve other tests.
kvs_discover_tests(cluster PROGRAM cluster_test IN_TURN ^filled-disks
  ALONE cost-per-request filled-disks-recover-after-a-burst-into-many-keyspaces
  PROPERTIES ${properties})

add_test(NAME cluster.through-nginx COMMAND ${CMAKE_SOURCE_DIR}/tests/support/needs nginx
  ${CMAKE_CURRENT_SOURCE_DIR}/proxy/through-nginx nginx $<TARGET_FILE:kvstore-server>)
set_tests_properties(cluster.through-nginx PROPERTIES ${properties})
add_subdirectory(security)
