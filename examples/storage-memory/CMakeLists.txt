cmake_minimum_required(VERSION 3.25)
project(storage-memory CXX)
find_package(kvstore REQUIRED)
find_package(nlohmann_json REQUIRED) # for <kvstore/sdk/options.hpp>
kvs_add_plugin(NAME storage-memory SOURCES storage_memory.cpp LINK nlohmann_json::nlohmann_json)

enable_testing()
kvs_check_plugin(storage-memory KIND log ARGS --memory)
kvs_check_plugin(storage-memory KIND state ARGS --memory)
