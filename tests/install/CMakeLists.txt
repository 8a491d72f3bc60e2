set(prefix ${CMAKE_CURRENT_BINARY_DIR}/prefix)
add_test(NAME install.prefix COMMAND ${CMAKE_COMMAND} -DBUILD=${CMAKE_BINARY_DIR} -DPREFIX=${prefix}
  -P ${CMAKE_CURRENT_SOURCE_DIR}/install.cmake)
set_tests_properties(install.prefix PROPERTIES LABELS conformance FIXTURES_SETUP installed COST 300)

# kvs_install_test(NAME SCRIPT [-DVARIABLE=VALUE ...]): the entry install.NAME runs a script of this
# folder on the installed tree.
function(kvs_install_test name script)
  add_test(NAME install.${name} COMMAND ${CMAKE_COMMAND} -DPREFIX=${prefix} -DGENERATOR=${CMAKE_GENERATOR}
    -DWORK=${CMAKE_CURRENT_BINARY_DIR}/${name} ${ARGN} -P ${CMAKE_CURRENT_SOURCE_DIR}/${script})
  set(properties LABELS conformance FIXTURES_REQUIRED installed TIMEOUT 600 PROCESSORS 2)
  kvs_scale_timeout(properties)
  set_tests_properties(install.${name} PROPERTIES ${properties})
endfunction()

# kvs_plugin_project(NAME DIRECTORY KINDS kind... QUICK regex): tests a project that builds one plugin
# and calls kvs_check_plugin().
# * install.NAME builds it with this build's compiler and sanitizers, and runs its CTest entries.
# * install.NAME-clang builds it with clang, and runs the cases that match QUICK for each kind.
function(kvs_plugin_project name directory)
  cmake_parse_arguments(ARG "" "QUICK" "KINDS" ${ARGN})
  list(JOIN KVS_WARNINGS " " warnings)
  set(project check_project.cmake -DSOURCE=${directory})
  if(KVS_CCACHE)
    list(APPEND project -DLAUNCHER=${KVS_CCACHE})
  endif()
  set(flags "${warnings} -O1")
  if(KVS_SANITIZE) # gcc 12 gives false warnings for instrumented code
    string(APPEND flags " -Wno-error -g1 -fsanitize=${KVS_SANITIZE} -fno-sanitize-recover=all")
  endif()
  kvs_install_test(${name} ${project} -DCC=${CMAKE_C_COMPILER} -DCXX=${CMAKE_CXX_COMPILER}
    -DFLAGS=${flags} -DSANITIZE=${KVS_SANITIZE})
  if(NOT KVS_SANITIZE)
    list(JOIN ARG_KINDS "," kinds)
    kvs_install_test(${name}-clang ${project} -DCC=clang -DCXX=clang++
      "-DFLAGS=${warnings} -O0" -DKINDS=${kinds} -DQUICK=${ARG_QUICK})
  endif()
endfunction()

set(examples ${CMAKE_SOURCE_DIR}/examples)
kvs_plugin_project(log-minimal ${examples}/log-minimal KINDS log QUICK "symbol|reopen")
kvs_plugin_project(storage-lmdb ${examples}/storage-lmdb KINDS log state QUICK "symbol|reopen")
kvs_plugin_project(storage-memory ${examples}/storage-memory KINDS log state QUICK "symbol|manifest")
kvs_plugin_project(transport-loopback ${examples}/transport-loopback KINDS transport QUICK "symbol|manifest")
kvs_plugin_project(api-minimal ${examples}/api-minimal KINDS api QUICK "symbol|stop-closes")

# api_redis_test.py uses the plugin that install.api-redis has built.
kvs_plugin_project(api-redis ${examples}/api-redis KINDS api QUICK "symbol|stop-closes")
set_tests_properties(install.api-redis PROPERTIES FIXTURES_SETUP api-redis)
foreach(group Source OneNode Lifecycle ThreeNodes RealRedis)
  add_test(NAME install.api-redis.${group} COMMAND ${CMAKE_SOURCE_DIR}/tests/support/needs redis-server ${CMAKE_COMMAND} -E env
    KVS_SERVER=${prefix}/bin/kvstore-server KVS_REDIS_PLUGIN=${CMAKE_CURRENT_BINARY_DIR}/api-redis/api-redis.so
    python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/api_redis_test.py ${group})
  set(properties LABELS cluster FIXTURES_REQUIRED api-redis TIMEOUT 300)
  kvs_scale_timeout(properties)
  set_tests_properties(install.api-redis.${group} PROPERTIES ${properties})
endforeach()

if(KVS_SANITIZE) # the remaining projects are built without the sanitizer
  return()
endif()
kvs_install_test(programs check_install.cmake -DCXX_FLAGS=-Werror)

set(cluster LABELS conformance PROCESSORS 2 TIMEOUT 600)
add_test(NAME install.guide COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/follow_guide.py ${prefix})
add_test(NAME install.cpp-library COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/follow_cpp_page.py ${prefix})
set_tests_properties(install.guide install.cpp-library PROPERTIES ${cluster} FIXTURES_REQUIRED installed)

if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
  kvs_install_test(clang-host clang_host.cmake -DSOURCE=${CMAKE_SOURCE_DIR} -DCC=clang -DCXX=clang++
    -DWERROR=${KVS_WERROR})
  # With an empty cache, it compiles for ten minutes, of which the other tests leave it a fraction.
  set_tests_properties(install.clang-host PROPERTIES FIXTURES_SETUP clang COST 200 TIMEOUT 5400)
  foreach(plugins_and_folder "clang;." "gcc;mixed")
    list(POP_FRONT plugins_and_folder plugins folder)
    set(name install.clang-host-with-${plugins}-plugins)
    add_test(NAME ${name} COMMAND cluster_test --test-case=readme-flow,snapshot-leveldb-to-sqlite)
    set_tests_properties(${name} PROPERTIES ${cluster} FIXTURES_REQUIRED clang
      PASS_REGULAR_EXPRESSION "test cases: +2 \\| +2 passed"
      ENVIRONMENT KVS_SERVER=${CMAKE_CURRENT_BINARY_DIR}/clang-host/${folder}/bin/kvstore-server)
  endforeach()
endif()
