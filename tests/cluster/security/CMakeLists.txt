# Helpers of the Python tests in this folder.
add_executable(tamper tamper.cpp)
target_link_libraries(tamper PRIVATE kvstore_plugin ${CMAKE_DL_LIBS})
kvs_add_plugin(NAME secret-option SOURCES secret_option.cpp LINK ${CMAKE_DL_LIBS}
  OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/plugins)
kvs_add_plugin(NAME plain-api SOURCES plain_api.cpp OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/plugins)
foreach(target tamper secret-option plain-api)
  target_include_directories(${target} PRIVATE ${CMAKE_SOURCE_DIR}/tests)
  kvs_warnings(${target})
endforeach()

# tests/install builds the same sources against the installed SDK.
set(redis ${CMAKE_SOURCE_DIR}/examples/api-redis)
kvs_add_plugin(NAME api-redis SOURCES ${redis}/server.cpp ${redis}/session.cpp
  LINK Boost::headers nlohmann_json::nlohmann_json Threads::Threads
  OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/plugins)
target_compile_options(api-redis PRIVATE -Wno-missing-field-initializers)
