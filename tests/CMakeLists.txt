add_compile_definitions(DOCTEST_CONFIG_SUPER_FAST_ASSERTS) # much less code for each assertion
add_compile_options(${KVS_TEST_OPTIMISATION})
add_library(kvs_test_main STATIC support/main.cpp)
target_include_directories(kvs_test_main PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/core)

add_subdirectory(support/history)
add_subdirectory(support/io_faults)
add_subdirectory(support/raft)
add_subdirectory(support/sim)
foreach(group unit grouping datadriven conformance abi plugins node sim cluster fuzz install tidy)
  add_subdirectory(${group})
endforeach()
