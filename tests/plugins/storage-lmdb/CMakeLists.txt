# The example, for tests that need it in the build tree.  tests/install runs the plugin check on it.
set(example ${CMAKE_SOURCE_DIR}/examples/storage-lmdb)
find_library(LMDB_LIBRARY lmdb REQUIRED)
kvs_add_plugin(NAME storage-lmdb SOURCES ${example}/plugin.cpp LINK ${LMDB_LIBRARY} nlohmann_json::nlohmann_json)
kvs_warnings(storage-lmdb)

kvs_test(lmdb_test LABEL unit SOURCES lmdb_test.cpp LINK kvstore::sdk ${LMDB_LIBRARY})
target_include_directories(lmdb_test PRIVATE ${example})
