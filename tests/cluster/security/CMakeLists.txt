# Helpers of the Python tests in this folder.
add_executable(tamper tamper.cpp)
target_link_libraries(tamper PRIVATE kvstore_plugin ${CMAKE_DL_LIBS})
kvs_add_plugin(NAME secret-option SOURCES secret_option.cpp LINK ${CMAKE_DL_LIBS}
  OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/plugins)
foreach(target tamper secret-option)
  target_include_directories(${target} PRIVATE ${CMAKE_SOURCE_DIR}/tests)
  kvs_warnings(${target})
endforeach()
