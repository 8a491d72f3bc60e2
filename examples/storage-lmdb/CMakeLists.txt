cmake_minimum_required(VERSION 3.25)
project(storage-lmdb LANGUAGES CXX)

find_package(kvstore 0.1 REQUIRED)
find_package(nlohmann_json REQUIRED) # for <kvstore/sdk/options.hpp>
find_library(LMDB_LIBRARY lmdb REQUIRED)

kvs_add_plugin(NAME storage-lmdb SOURCES plugin.cpp LINK ${LMDB_LIBRARY} nlohmann_json::nlohmann_json)
