kvs_python_tests(daemon . ARGS notify PROPERTIES LABELS package)
if(KVS_SANITIZE) # instrumented programs are not packaged
  return()
endif()

add_test(NAME package.build COMMAND nice ${CMAKE_SOURCE_DIR}/scripts/package --no-build)
add_test(NAME package.prepare COMMAND nice ${CMAKE_CURRENT_SOURCE_DIR}/prepare)
set_tests_properties(package.build package.prepare PROPERTIES
  LABELS package TIMEOUT 1800 SKIP_RETURN_CODE 77 COST 150 ENVIRONMENT KVS_BUILD=${CMAKE_BINARY_DIR})
set_tests_properties(package.build PROPERTIES FIXTURES_SETUP packages)
set_tests_properties(package.prepare PROPERTIES FIXTURES_SETUP debian FIXTURES_REQUIRED packages)
kvs_python_tests(package . ARGS files image PROPERTIES FIXTURES_REQUIRED packages COST 70)
kvs_python_tests(booted . ARGS service cluster
  PROPERTIES LABELS package FIXTURES_REQUIRED debian PROCESSORS 2 COST 110)
