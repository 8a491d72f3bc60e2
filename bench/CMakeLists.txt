# Kept out of the plugin directory, because only bench/engine loads it.
kvs_add_plugin(NAME engine-load SOURCES engine_load.cpp
  LINK nlohmann_json::nlohmann_json Threads::Threads OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
kvs_warnings(engine-load)
