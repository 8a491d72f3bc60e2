# Plugins and a host that are built with the headers of other ABI versions.

# kvs_abi_headers(VERSION FROM [REGEX REPLACEMENT]...): a changed copy of the headers in FROM.  A list
# cannot hold a semicolon, so a replacement has <semicolon> instead.
function(kvs_abi_headers version from)
  file(GLOB headers CONFIGURE_DEPENDS ${from}/kvstore/abi/*.h)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${headers})
  foreach(header ${headers})
    file(READ ${header} text)
    set(changes ${ARGN})
    while(changes)
      list(POP_FRONT changes regex replacement)
      string(REPLACE "<semicolon>" ";" replacement "${replacement}")
      string(REGEX REPLACE "${regex}" "${replacement}" text "${text}")
    endwhile()
    cmake_path(GET header FILENAME name)
    file(CONFIGURE OUTPUT ${version}/kvstore/abi/${name} CONTENT "${text}" @ONLY)
  endforeach()
endfunction()

kvs_abi_headers(1.0 ${CMAKE_CURRENT_SOURCE_DIR}/1.0)
# In 1.99, every struct that may grow has one more member, and every minor version is 99.
file(STRINGS layout.golden sized REGEX "\\.struct_size at 0")
list(TRANSFORM sized REPLACE "\\..*" "")
list(REMOVE_ITEM sized kvs_error)
list(JOIN sized "|" sized)
kvs_abi_headers(1.99 ${CMAKE_SOURCE_DIR}/core/abi/include "_MINOR [0-9]+u" "_MINOR 99u"
  "\n} (${sized})([^a-z_])" "\n  void (*added)(void) KVS_NOEXCEPT<semicolon>\n} \\1\\2")

# kvs_abi_plugin(EXAMPLE VERSION KINDS kind... [SOURCES ...] [ARGS ...]): builds EXAMPLE-VERSION.so, and
# runs the cases of kvstore-plugin-check that match `cases`.
set(cases "struct|manifest|tables-are|random-operations|message-sizes|stream-finish")
set(examples ${CMAKE_SOURCE_DIR}/examples)
set(KVS_PLUGIN_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}/plugins)
function(kvs_abi_plugin example version)
  cmake_parse_arguments(ARG "" "" "KINDS;SOURCES;ARGS" ${ARGN})
  set(name ${example}-${version})
  file(GLOB sources CONFIGURE_DEPENDS ${examples}/${example}/*.c ${examples}/${example}/*.cpp)
  kvs_add_plugin(NAME ${name} SOURCES ${sources} ${ARG_SOURCES} LINK Threads::Threads)
  target_include_directories(${name} BEFORE PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/${version})
  foreach(kind ${ARG_KINDS})
    add_test(NAME abi.${name}.${kind} COMMAND kvstore-plugin-check ${kind} $<TARGET_FILE:${name}>
      --strict --seed 1 --jobs 1 --include ${cases} ${ARG_ARGS})
    set_tests_properties(abi.${name}.${kind} PROPERTIES LABELS conformance)
  endforeach()
endfunction()

set_source_files_properties(guarded_entry.c PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON COMPILE_DEFINITIONS _GNU_SOURCE)
set_source_files_properties(${examples}/log-minimal/log_minimal.c PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON
  COMPILE_DEFINITIONS kvs_plugin_entry=unguarded_entry)
foreach(version 1.0 1.99)
  kvs_abi_plugin(log-minimal ${version} KINDS log SOURCES guarded_entry.c)
  kvs_warnings(log-minimal-${version})
  add_test(NAME abi.log-minimal-${version}.server COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/serve_with_plugin.py
    $<TARGET_FILE:kvstore-server> $<TARGET_FILE:log-minimal-${version}> ${version})
  set_tests_properties(abi.log-minimal-${version}.server PROPERTIES LABELS conformance)
endforeach()
kvs_abi_plugin(storage-memory 1.99 KINDS log state ARGS --memory)
kvs_abi_plugin(transport-loopback 1.99 KINDS transport)

# The host's checks, compiled with the headers of 1.99.
kvs_test(later_host_test LABEL unit
  SOURCES later_host_test.cpp ${CMAKE_SOURCE_DIR}/host/manifest_check.cpp
          ${CMAKE_SOURCE_DIR}/core/plugin/contract.cpp ${CMAKE_SOURCE_DIR}/core/plugin/status.cpp
  LINK kvstore_base kvstore::sdk ${CMAKE_DL_LIBS} ENV KVS_PLUGIN_1_0=$<TARGET_FILE:log-minimal-1.0>)
target_include_directories(later_host_test BEFORE PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/1.99 ${CMAKE_SOURCE_DIR})
add_dependencies(later_host_test log-minimal-1.0)
