if(NOT TARGET kvstore-server)
  return()
endif()

set(environment KVS_BUILD=${CMAKE_BINARY_DIR})
if(KVS_SANITIZE)
  list(APPEND environment KVS_SANITIZE=1)
endif()
set(properties LABELS package TIMEOUT 900 SKIP_RETURN_CODE 77)
add_executable(package_test IMPORTED)
set_target_properties(package_test PROPERTIES IMPORTED_LOCATION ${CMAKE_CURRENT_SOURCE_DIR}/run)
kvs_discover_tests(daemon PROGRAM package_test ARGS notify ENV ${environment} PROPERTIES ${properties})

if(KVS_SANITIZE) # instrumented programs are not packaged
  return()
endif()
add_test(NAME package.build COMMAND ${CMAKE_SOURCE_DIR}/scripts/package --no-build)
add_test(NAME package.prepare COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/prepare)
set_tests_properties(package.build package.prepare PROPERTIES ${properties} ENVIRONMENT ${environment})
set_tests_properties(package.build PROPERTIES FIXTURES_SETUP packages)
set_tests_properties(package.prepare PROPERTIES FIXTURES_SETUP debian FIXTURES_REQUIRED packages)
kvs_discover_tests(package PROGRAM package_test ARGS files image ENV ${environment}
  PROPERTIES ${properties} FIXTURES_REQUIRED packages)
kvs_discover_tests(booted PROGRAM package_test ARGS service cluster ENV ${environment}
  PROPERTIES ${properties} FIXTURES_REQUIRED debian)
