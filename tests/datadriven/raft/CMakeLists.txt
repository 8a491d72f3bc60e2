# One doctest case per trace file: the list is compiled in, so that a new file only needs a new
# configure run, which the glob triggers.
file(GLOB traces CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/traces/*.txt)
set(cases "")
foreach(trace ${traces})
  get_filename_component(name ${trace} NAME_WE)
  string(APPEND cases "TEST_CASE(\"${name}\") { check_trace(\"${trace}\"); }\n")
endforeach()
file(CONFIGURE OUTPUT ${CMAKE_CURRENT_BINARY_DIR}/trace_cases.inc CONTENT "${cases}")

kvs_test(raft_trace_test LABEL datadriven
  SOURCES traces_test.cpp trace_runner.cpp trace_commands.cpp
  LINK kvs_raft_test_support)
target_include_directories(raft_trace_test PRIVATE ${CMAKE_CURRENT_BINARY_DIR})
