# The tests and fuzz targets of api-http use the fake engine too.
add_library(kvs_fake_engine STATIC engine/fake_engine.cpp engine/fake_table.cpp engine/fake_watches.cpp)
target_link_libraries(kvs_fake_engine PUBLIC kvstore_runtime kvstore::sdk PRIVATE check_options)
target_include_directories(kvs_fake_engine PUBLIC .. PRIVATE ${CMAKE_SOURCE_DIR}/tests) # for memory_store.hpp
kvs_warnings(kvs_fake_engine)

kvs_check_library(check_api
  SOURCES cases.cpp client.cpp connection.cpp server.cpp
    lifecycle_cases.cpp request_cases.cpp failure_cases.cpp watch_cases.cpp
  LINK kvs_fake_engine)
