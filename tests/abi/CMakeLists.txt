# Each ABI header compiles alone, as strict C11 and as C++20 with the project's warnings.
file(GLOB headers CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/core/abi/include/kvstore/abi/*.h)
set(alone "")
foreach(header ${headers})
  get_filename_component(name ${header} NAME_WE)
  foreach(language c cpp)
    set(source ${CMAKE_CURRENT_BINARY_DIR}/${name}_alone.${language})
    file(CONFIGURE OUTPUT ${source} CONTENT "#include <kvstore/abi/${name}.h>
extern int kvs_abi_${name}_${language};
int kvs_abi_${name}_${language} = 1;
")
    list(APPEND alone ${source})
  endforeach()
endforeach()
add_library(abi_headers_alone OBJECT ${alone})
target_link_libraries(abi_headers_alone PRIVATE kvstore::abi)
set_target_properties(abi_headers_alone PROPERTIES UNITY_BUILD OFF C_STANDARD 11 CXX_STANDARD 20)
kvs_warnings(abi_headers_alone)

# Checks that C and C++ agree on the layout and that it matches layout.golden.
kvs_test(abi_test LABEL unit SOURCES layout_test.cpp layout.c LINK kvstore::abi)
target_link_libraries(abi_test PRIVATE $<TARGET_OBJECTS:abi_headers_alone>)
target_compile_definitions(abi_test PRIVATE KVS_LAYOUT_GOLDEN="${CMAKE_CURRENT_SOURCE_DIR}/layout.golden"
  KVS_ABI_HEADERS="${CMAKE_SOURCE_DIR}/core/abi/include/kvstore/abi")

# Passes the shorter structs of an older host to the real plugins.
set(plugins api-grpc api-http log-file storage-leveldb storage-sqlite transport-thrift)
kvs_test(older_host_test LABEL unit
  SOURCES older_host_test.cpp layout.c ../unit/runtime/plugin_set.cpp ../unit/runtime/server_fixture.cpp
  LINK kvstore_runtime ${CMAKE_DL_LIBS}
  ENV KVS_STORAGE_PLUGIN=$<TARGET_FILE:storage-memory> KVS_TRANSPORT_PLUGIN=$<TARGET_FILE:transport-loopback>
      KVS_PLUGIN_DIR=${KVS_PLUGIN_OUTPUT_DIRECTORY})
add_dependencies(older_host_test ${plugins} storage-memory transport-loopback)

add_test(NAME abi.extends-version-1 COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/frozen_test.py)
set_tests_properties(abi.extends-version-1 PROPERTIES LABELS unit)

# Every plugin of this build exports one symbol.
add_test(NAME abi.plugin-exports COMMAND ${CMAKE_COMMAND}
  -DNM=${CMAKE_NM} "-DDIRS=${KVS_PLUGIN_OUTPUT_DIRECTORY}|${CMAKE_BINARY_DIR}/tests/plugins"
  -P ${CMAKE_CURRENT_SOURCE_DIR}/check_exports.cmake)
set_tests_properties(abi.plugin-exports PROPERTIES LABELS unit)

include(other_versions.cmake)
