kvs_library(kvs_history
  SOURCES json_lines.cpp linearizability.cpp operation.cpp recorder.cpp search.cpp shrink.cpp
  LINK kvstore_base nlohmann_json::nlohmann_json PCH json)
target_include_directories(kvs_history PUBLIC ${CMAKE_SOURCE_DIR}/tests)
kvs_optimise_lightly(kvs_history)
