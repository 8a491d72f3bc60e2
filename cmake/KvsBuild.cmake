# Compiler settings and the helpers that every folder's CMakeLists.txt uses.
include_guard(GLOBAL)

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # there are none, and the scan would disable unity builds
set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
set(KVS_PLUGIN_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/lib/kvstore/plugins)

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "" FORCE)
endif()
# Assertions stay on in every build: KVS_ASSERT never looks at NDEBUG.
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1")
set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2 -g1")

# All members must compute the same results, and the tests run where char is signed.
if(NOT CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  add_compile_options(-fsigned-char)
endif()

include_directories(SYSTEM ${CMAKE_CURRENT_LIST_DIR}/poco) # mends one of Poco's headers

if(KVS_PORTABLE) # links again when the library changes
  link_libraries($<BUILD_INTERFACE:${KVS_PORTABLE}/lib/libkvs_glibc.a>)
endif()

find_package(Threads REQUIRED)
find_package(nlohmann_json REQUIRED)
if(POLICY CMP0167) # Boost's headers alone suffice, and only CMake's own module finds them
  cmake_policy(SET CMP0167 OLD)
endif()
find_package(Boost 1.81 REQUIRED)
find_package(SQLite3 REQUIRED)
if(NOT TARGET SQLite3::SQLite3) # the name in Debian's CMake
  add_library(SQLite3::SQLite3 ALIAS SQLite::SQLite3)
endif()

# Programs do not contain the path of the checkout, so that all checkouts share cached objects.
add_compile_options(-ffile-prefix-map=${CMAKE_SOURCE_DIR}=.)
add_link_options(LINKER:--build-id) # names the debug symbols in the packages; not every GCC adds one
find_program(KVS_CCACHE ccache)
if(KVS_CCACHE)
  # Precompiled headers require the first two sloppiness settings.  The last ignores LANG.
  set(KVS_CCACHE_LAUNCHER ${CMAKE_COMMAND} -E env CCACHE_SLOPPINESS=pch_defines,time_macros,locale)
  # ccache 4.7 leaves a path with a space in the dependency files that it stores.  Another checkout
  # that used them would miss changes to its own sources.
  if(NOT CMAKE_SOURCE_DIR MATCHES " ")
    list(APPEND KVS_CCACHE_LAUNCHER CCACHE_BASEDIR=${CMAKE_SOURCE_DIR})
  endif()
  list(APPEND KVS_CCACHE_LAUNCHER ${KVS_CCACHE})
  set(CMAKE_C_COMPILER_LAUNCHER ${KVS_CCACHE_LAUNCHER})
  set(CMAKE_CXX_COMPILER_LAUNCHER ${KVS_CCACHE_LAUNCHER})
endif()

# Applies to test code only. -O2 takes twice as long to compile it. At -Og, GCC cannot inline the
# functions for which xxHash 0.8.2 demands it.
set(KVS_TEST_OPTIMISATION -Og -DXXH_NO_INLINE_HINTS)

set(KVS_SANITIZE "" CACHE STRING "Sanitizers for every target, e.g. address,undefined or thread")
if(KVS_SANITIZE)
  # With -O2, instrumented code takes about 1.7 times as long to compile.
  set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O1 -g1")
  set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O1 -g1")
  set(KVS_TEST_OPTIMISATION -O0)
  add_compile_options(-fsanitize=${KVS_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${KVS_SANITIZE})
  if(KVS_SANITIZE MATCHES thread)
    # ThreadSanitizer does not support fences. Asio's own locks make its fences redundant.
    add_compile_definitions(BOOST_ASIO_DISABLE_FENCED_BLOCK)
  endif()
endif()

# Every compiler release has new warnings, which must not stop a user's build.
option(KVS_WERROR "Treat warnings as errors" OFF)
set(KVS_WARNINGS -Wall -Wextra -Wpedantic -Wconversion -Wshadow)
if(KVS_WERROR)
  list(APPEND KVS_WARNINGS -Werror)
endif()
set(KVS_CXX_WARNINGS ${KVS_WARNINGS} -Wnon-virtual-dtor)
if(CMAKE_UNITY_BUILD AND CMAKE_CXX_COMPILER_ID STREQUAL GNU) # gcc treats the included source files as headers
  list(APPEND KVS_CXX_WARNINGS -Wno-subobject-linkage)
endif()

# Each unit of a unity build parses and instantiates the same headers again.  Large units therefore
# take the least CPU time, and small ones keep more cores busy.  The sizes divide each other, so a
# missing #include shows with the smallest.
set(KVS_UNIT_FILES "" CACHE STRING "Source files in a unit of a unity build; by default, chosen by the number of cores")
include(ProcessorCount)
ProcessorCount(cores)
if(NOT KVS_UNIT_FILES STREQUAL "")
  set(CMAKE_UNITY_BUILD_BATCH_SIZE ${KVS_UNIT_FILES})
elseif(cores LESS_EQUAL 4)
  set(CMAKE_UNITY_BUILD_BATCH_SIZE 28)
elseif(cores LESS_EQUAL 12)
  set(CMAKE_UNITY_BUILD_BATCH_SIZE 14)
else()
  set(CMAKE_UNITY_BUILD_BATCH_SIZE 7)
endif()

option(KVS_FUZZ "Build the libFuzzer program (clang)" OFF)
if(KVS_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
  add_link_options(-fsanitize=fuzzer-no-link)
  set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O1 -gline-tables-only")
endif()

# kvs_unchecked_enums(TARGET): for third-party headers that store out-of-range values in enums.
function(kvs_unchecked_enums target)
  if(KVS_SANITIZE)
    target_compile_options(${target} PRIVATE -fno-sanitize=enum)
  endif()
endfunction()

# kvs_optimise_lightly(TARGET): -O1, which compiles a third faster than -O2.
function(kvs_optimise_lightly target)
  target_compile_options(${target} PRIVATE $<$<NOT:$<CONFIG:Debug,None>>:-O1>)
endfunction()

# kvs_use_jemalloc(TARGET): except under a sanitizer, which has its own allocator.
function(kvs_use_jemalloc target)
  if(NOT KVS_SANITIZE)
    find_package(PkgConfig REQUIRED)
    pkg_check_modules(JEMALLOC REQUIRED IMPORTED_TARGET jemalloc)
    target_link_libraries(${target} PRIVATE PkgConfig::JEMALLOC)
  endif()
endfunction()

# kvs_warnings(TARGET): the project's warnings.  Not for generated code.
function(kvs_warnings target)
  target_compile_options(${target} PRIVATE
    $<$<COMPILE_LANGUAGE:CXX>:${KVS_CXX_WARNINGS}> $<$<COMPILE_LANGUAGE:C>:${KVS_WARNINGS}>)
endfunction()

# A unity build parses each header only once for each unit, and gains nothing by precompiling it.
include(CMakeDependentOption)
cmake_dependent_option(KVS_PRECOMPILE "Use precompiled headers" ON "NOT CMAKE_UNITY_BUILD" OFF)
if(KVS_PRECOMPILE)
  # Programs are compiled like libraries, so that both can use the same precompiled headers.
  set(CMAKE_CXX_COMPILE_OPTIONS_PIE -fPIC)
  foreach(kind std json test)
    file(CONFIGURE OUTPUT pch/${kind}.cpp CONTENT "" @ONLY)
    add_library(kvs_pch_${kind} OBJECT ${CMAKE_CURRENT_BINARY_DIR}/pch/${kind}.cpp)
    # Use the include path, because an absolute path would prevent ccache hits across clones.
    target_include_directories(kvs_pch_${kind} PRIVATE ${CMAKE_CURRENT_LIST_DIR})
    target_precompile_headers(kvs_pch_${kind} PRIVATE <pch/${kind}.hpp>)
    target_link_libraries(kvs_pch_${kind} PRIVATE nlohmann_json::nlohmann_json)
    kvs_warnings(kvs_pch_${kind}) # -Wpedantic changes predefined macros, which must be the same
    if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
      target_compile_options(kvs_pch_${kind} PRIVATE -fpch-preprocess) # for ccache
    endif()
  endforeach()
  target_compile_options(kvs_pch_test PRIVATE ${KVS_TEST_OPTIMISATION})
endif()

# kvs_precompile(TARGET std|json|test): includes cmake/pch/<kind>.hpp in the target's files.  A
# target with C files is skipped, because CMake has no header to reuse for them.  Poco's definitions
# change the standard headers, so its users compile the header for themselves.
function(kvs_precompile target kind)
  get_target_property(sources ${target} SOURCES)
  get_target_property(libraries ${target} LINK_LIBRARIES)
  if(NOT KVS_PRECOMPILE OR sources MATCHES "\\.c(;|$)")
    return()
  endif()
  if(libraries MATCHES "Poco|api_http|kvstore_api|kvstore_net")
    target_include_directories(${target} PRIVATE ${CMAKE_SOURCE_DIR}/cmake)
    target_precompile_headers(${target} PRIVATE <pch/${kind}.hpp>)
  else()
    target_precompile_headers(${target} REUSE_FROM kvs_pch_${kind})
  endif()
  if(CMAKE_CXX_COMPILER_ID STREQUAL GNU)
    target_compile_options(${target} PRIVATE -fpch-preprocess)
  endif()
endfunction()

# kvs_library(NAME SOURCES ... LINK ... [PCH std|json]): one static library of the core or the host.
function(kvs_library name)
  cmake_parse_arguments(ARG "" "PCH" "SOURCES;LINK" ${ARGN})
  if(NOT ARG_PCH)
    set(ARG_PCH std)
  endif()
  add_library(${name} STATIC ${ARG_SOURCES})
  target_include_directories(${name} PUBLIC ${CMAKE_SOURCE_DIR}/core)
  target_link_libraries(${name} PUBLIC ${ARG_LINK})
  kvs_warnings(${name})
  kvs_precompile(${name} ${ARG_PCH})
endfunction()

# kvs_scale_timeout(VARIABLE): in a list of test properties, multiplies TIMEOUT under a sanitizer.
function(kvs_scale_timeout variable)
  if(KVS_SANITIZE AND "${${variable}}" MATCHES "(.*TIMEOUT;)([0-9]+)(.*)")
    math(EXPR seconds "${CMAKE_MATCH_2} * 6") # kSanitizerOverhead in tests/support/sanitizer.hpp
    set(${variable} "${CMAKE_MATCH_1}${seconds}${CMAKE_MATCH_3}" PARENT_SCOPE)
  endif()
endfunction()

# kvs_discover_tests(AREA PROGRAM target [ARGS ...] [ENV ...] [ALONE case...] [IN_TURN regex]
# PROPERTIES ...): one CTest entry AREA.CASE for each case of a program that takes --list-test-cases
# and --test-case=NAME.
function(kvs_discover_tests area)
  cmake_parse_arguments(ARG "" "PROGRAM;IN_TURN" "ARGS;ENV;ALONE;PROPERTIES" ${ARGN})
  kvs_scale_timeout(ARG_PROPERTIES)
  set(script ${CMAKE_CURRENT_BINARY_DIR}/${area}_cases.cmake)
  file(GENERATE OUTPUT ${script} CONTENT "
    include([=[${CMAKE_CURRENT_FUNCTION_LIST_DIR}/KvsDiscoverTests.cmake]=])
    kvs_add_cases(${area} [=[$<TARGET_FILE:${ARG_PROGRAM}>;${ARG_ARGS}]=]
      [=[${ARG_ENV}]=] [=[${ARG_PROPERTIES}]=] [=[${ARG_ALONE}]=] [=[${ARG_IN_TURN}]=])\n")
  set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${script})
endfunction()

# kvs_test(AREA_test LABEL <unit|datadriven|...> SOURCES ... LINK ... [ENV ...] [TIMEOUT seconds]): a
# doctest program and a CTest entry for each of its cases.  The program gets tests/ on its include
# path and doctest's main.
function(kvs_test name)
  cmake_parse_arguments(ARG "" "LABEL;TIMEOUT" "SOURCES;LINK;ENV" ${ARGN})
  if(NOT name MATCHES "^(.+)_test$")
    message(FATAL_ERROR "invalid name of a test program '${name}': use <area>_test")
  endif()
  set(area ${CMAKE_MATCH_1})
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 300)
  endif()
  add_executable(${name} ${ARG_SOURCES})
  target_link_libraries(${name} PRIVATE kvs_test_main ${ARG_LINK})
  kvs_warnings(${name})
  kvs_precompile(${name} test)
  # glibc overwrites freed memory with this byte, which exposes use after free without a sanitizer.
  list(APPEND ARG_ENV MALLOC_PERTURB_=165)
  kvs_discover_tests(${area} PROGRAM ${name} ENV ${ARG_ENV}
    PROPERTIES LABELS ${ARG_LABEL} TIMEOUT ${ARG_TIMEOUT})
endfunction()
