if(NOT TARGET kvstore-server)
  return()
endif()

if(KVS_SANITIZE)
  set(sanitized KVS_SANITIZE=1)
endif()
add_executable(docs_test IMPORTED)
set_target_properties(docs_test PROPERTIES IMPORTED_LOCATION ${CMAKE_CURRENT_SOURCE_DIR}/run)
kvs_discover_tests(docs PROGRAM docs_test
  ENV KVS_BUILD=${CMAKE_BINARY_DIR} ${sanitized}
  PROPERTIES LABELS docs TIMEOUT 300 SKIP_RETURN_CODE 77)
