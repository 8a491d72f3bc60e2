cmake_minimum_required(VERSION 3.25...4.4)
project(kvstore VERSION 0.4.0 LANGUAGES C CXX)

list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/cmake)
include(KvsBuild)
include(KvsCommit)
include(core/sdk/cmake/KvsAddPlugin.cmake)
include(plugin-check/cmake/KvsCheckPlugin.cmake)

option(BUILD_TESTING "Build the tests, which need the packages of scripts/install-deps --test" OFF)

add_subdirectory(core)
# Ninja starts the targets in this order.  The largest come first, so that all cores finish together.
foreach(dir host client tools proto plugins/api-grpc plugins/api-http plugins/transport-thrift plugins/storage-leveldb plugins/storage-sqlite
            plugins/log-file plugins/api plugins/net plugin-check)
  add_subdirectory(${dir})
endforeach()
if(BUILD_TESTING)
  enable_testing()
  add_subdirectory(tests)
endif()
add_subdirectory(bench EXCLUDE_FROM_ALL)
# What a cluster without gRPC needs.
add_custom_target(kvstore-http DEPENDS kvstore-server kvstore-client storage-leveldb storage-sqlite
  log-file transport-thrift api-http)
# Everything except the tests.
add_custom_target(kvstore)
add_dependencies(kvstore kvstore-http kvstore-etcd api-grpc kvstore-plugin-check)
include(cmake/KvsInstall.cmake)
include(cmake/KvsPackage.cmake)
