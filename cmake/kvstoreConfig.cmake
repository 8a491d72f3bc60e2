# find_package(kvstore): kvstore::abi (the C headers), kvstore::sdk (the C++ helpers),
# kvs_add_plugin() and kvs_check_plugin().
# <kvstore/sdk/options.hpp> also needs nlohmann_json, which the caller must find.
# find_package(kvstore COMPONENTS client): also kvstore::client, the C++ client library, which is
# linked with Poco and OpenSSL.
include(${CMAKE_CURRENT_LIST_DIR}/kvstoreTargets.cmake)
include(${CMAKE_CURRENT_LIST_DIR}/KvsAddPlugin.cmake)
include(${CMAKE_CURRENT_LIST_DIR}/KvsCheckPlugin.cmake)
foreach(kvstore_component ${kvstore_FIND_COMPONENTS})
  if(NOT kvstore_component STREQUAL client)
    set(kvstore_FOUND FALSE)
    set(kvstore_NOT_FOUND_MESSAGE "no component ${kvstore_component}: there is client")
  endif()
endforeach()
if("client" IN_LIST kvstore_FIND_COMPONENTS AND NOT EXISTS ${CMAKE_CURRENT_LIST_DIR}/kvstoreClientTargets.cmake)
  set(kvstore_FOUND FALSE)
  set(kvstore_NOT_FOUND_MESSAGE "this portable build of kvstore has no C++ client library: build kvstore from source")
elseif("client" IN_LIST kvstore_FIND_COMPONENTS)
  include(CMakeFindDependencyMacro)
  find_dependency(Threads)
  find_dependency(Poco COMPONENTS Foundation Net)
  find_dependency(OpenSSL 3.0)
  include(${CMAKE_CURRENT_LIST_DIR}/kvstoreClientTargets.cmake)
  set(kvstore_client_FOUND TRUE)
endif()
