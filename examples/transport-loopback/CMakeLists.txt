cmake_minimum_required(VERSION 3.25)
project(transport-loopback CXX)
find_package(kvstore REQUIRED)
find_package(nlohmann_json REQUIRED) # for <kvstore/sdk/options.hpp>
kvs_add_plugin(NAME transport-loopback SOURCES plugin.cpp peer.cpp endpoint.cpp stream.cpp
  LINK nlohmann_json::nlohmann_json)

enable_testing()
kvs_check_plugin(transport-loopback KIND transport)
