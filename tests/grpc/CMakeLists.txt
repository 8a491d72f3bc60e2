if(NOT TARGET kvstore-server)
  return()
endif()

if(KVS_SANITIZE)
  set(sanitized KVS_SANITIZE=1)
endif()
add_executable(grpc_test IMPORTED)
set_target_properties(grpc_test PROPERTIES IMPORTED_LOCATION ${CMAKE_CURRENT_SOURCE_DIR}/run)
kvs_discover_tests(grpc PROGRAM grpc_test
  ENV KVS_BUILD=${CMAKE_BINARY_DIR} ${sanitized}
  PROPERTIES LABELS grpc TIMEOUT 300 RESOURCE_LOCK grpc SKIP_RETURN_CODE 77)

# These folders use the same harness.
add_executable(security_test IMPORTED)
set_target_properties(security_test PROPERTIES IMPORTED_LOCATION ${CMAKE_SOURCE_DIR}/tests/cluster/security/run)
kvs_discover_tests(security PROGRAM security_test
  ENV KVS_BUILD=${CMAKE_BINARY_DIR} ${sanitized}
  PROPERTIES LABELS security TIMEOUT 300 RESOURCE_LOCK grpc SKIP_RETURN_CODE 77)

add_executable(routes_test IMPORTED)
set_target_properties(routes_test PROPERTIES IMPORTED_LOCATION ${CMAKE_SOURCE_DIR}/tests/routes/run)
kvs_discover_tests(routes PROGRAM routes_test
  ENV KVS_BUILD=${CMAKE_BINARY_DIR} ${sanitized}
  PROPERTIES LABELS routes TIMEOUT 300 RESOURCE_LOCK grpc)

add_executable(backup_test IMPORTED)
set_target_properties(backup_test PROPERTIES IMPORTED_LOCATION ${CMAKE_SOURCE_DIR}/tests/backup/run)
kvs_discover_tests(backup PROGRAM backup_test
  ENV KVS_BUILD=${CMAKE_BINARY_DIR} ${sanitized}
  PROPERTIES LABELS backup TIMEOUT 300 RESOURCE_LOCK grpc SKIP_RETURN_CODE 77)
