cmake_minimum_required(VERSION 3.25)
project(storage-lmdb LANGUAGES CXX)

find_package(kvstore 0.1 REQUIRED)
find_package(nlohmann_json REQUIRED) # for <kvstore/sdk/options.hpp>
find_library(LMDB_LIBRARY lmdb REQUIRED)

kvs_add_plugin(NAME storage-lmdb SOURCES plugin.cpp LINK ${LMDB_LIBRARY} nlohmann_json::nlohmann_json)

enable_testing()
# README.md explains the SHOULD cases that LMDB cannot pass.  The map is small because
# ThreadSanitizer limits the address space.
foreach(kind log state)
  kvs_check_plugin(storage-lmdb KIND ${kind}
    ARGS --seed 1 --exclude "damage|unreadable|space-comes-back" --config [[{"map_bytes": 1073741824}]])
endforeach()
