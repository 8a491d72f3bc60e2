if(KVS_SANITIZE) # the out-of-tree plugin is built without the sanitizer
  return()
endif()
add_test(NAME install.third-party-build COMMAND ${CMAKE_COMMAND} -DBUILD=${CMAKE_BINARY_DIR}
  -DSOURCE=${CMAKE_SOURCE_DIR}/examples/storage-memory/storage_memory.cpp
  -DWORK=${CMAKE_CURRENT_BINARY_DIR}/work -DGENERATOR=${CMAKE_GENERATOR} -DCXX_FLAGS=-Werror
  -P ${CMAKE_CURRENT_SOURCE_DIR}/check_install.cmake)
set_tests_properties(install.third-party-build PROPERTIES LABELS conformance TIMEOUT 600)
