# The tests and fuzz targets of api-http use the fake engine too.
kvs_library(kvs_fake_engine SOURCES engine/fake_engine.cpp engine/fake_table.cpp engine/fake_watches.cpp
  LINK kvstore_runtime kvstore::sdk)
target_include_directories(kvs_fake_engine PUBLIC .. PRIVATE ${CMAKE_SOURCE_DIR}/tests) # for memory_store.hpp
target_compile_options(kvs_fake_engine PRIVATE ${KVS_TEST_OPTIMISATION})

kvs_check_library(check_api
  SOURCES cases.cpp client.cpp connection.cpp server.cpp
    lifecycle_cases.cpp request_cases.cpp failure_cases.cpp watch_cases.cpp
  LINK kvs_fake_engine)
