if(NOT TARGET kvstore-server)
  return()
endif()

if(KVS_SANITIZE)
  set(sanitized KVS_SANITIZE=1)
endif()
add_executable(ui_test IMPORTED)
set_target_properties(ui_test PROPERTIES IMPORTED_LOCATION ${CMAKE_CURRENT_SOURCE_DIR}/run)
kvs_discover_tests(ui PROGRAM ui_test
  ENV KVS_BUILD=${CMAKE_BINARY_DIR} ${sanitized}
  PROPERTIES LABELS ui TIMEOUT 600 RESOURCE_LOCK ui)
