kvs_add_plugin(NAME sealed SOURCES plugin.cpp LINK kvstore_plugin ${CMAKE_DL_LIBS}
  OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/plugins)
target_include_directories(sealed PRIVATE ${CMAKE_SOURCE_DIR}/tests)
kvs_warnings(sealed)
