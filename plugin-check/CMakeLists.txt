find_package(CLI11 REQUIRED)

# kvs_check_library(NAME SOURCES ... [LINK ...]): one part of the program.  The parts are object
# libraries, so that the linker keeps the functions that replace those of libc.
function(kvs_check_library name)
  cmake_parse_arguments(ARG "" "" "SOURCES;LINK" ${ARGN})
  add_library(${name} OBJECT ${ARG_SOURCES})
  target_link_libraries(${name} PRIVATE check_options ${ARG_LINK})
  kvs_warnings(${name})
endfunction()

# kvs_check_program(NAME SOURCES ... PARTS ...): a program with the kit, the runner and these parts.
function(kvs_check_program name)
  cmake_parse_arguments(ARG "" "" "SOURCES;PARTS" ${ARGN})
  add_executable(${name} ${ARG_SOURCES})
  target_link_libraries(${name} PRIVATE check_options check_kit check_arguments check_runner ${ARG_PARTS})
  # Plugins bind to the program's own write, fsync and so on (storage/interpose.hpp).
  if(KVS_PORTABLE)
    # A plugin must not bind to the program's libstdc++.  The linker exports the functions that the
    # old glibc has too, so only the newer ones are listed.
    target_link_options(${name} PRIVATE LINKER:--export-dynamic-symbol=renameat2,--export-dynamic-symbol=pwritev*)
  else()
    set_target_properties(${name} PROPERTIES ENABLE_EXPORTS ON)
  endif()
  kvs_warnings(${name})
endfunction()

add_library(check_options INTERFACE)
target_include_directories(check_options INTERFACE ${CMAKE_CURRENT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/core)
target_link_libraries(check_options INTERFACE kvstore::sdk Threads::Threads ${CMAKE_DL_LIBS})
target_compile_definitions(check_options INTERFACE KVS_CHECK_VERSION="${PROJECT_VERSION}")
if(KVS_SANITIZE)
  target_compile_definitions(check_options INTERFACE KVS_CHECK_SANITIZED)
endif()
# The time is spent in the plugin, and -O2 takes twice as long to compile.
target_compile_options(check_options INTERFACE $<$<NOT:$<CONFIG:Debug,None>>:-Og>)
if(KVS_SANITIZE AND CMAKE_CXX_COMPILER_ID STREQUAL GNU) # false warnings for instrumented code
  target_compile_options(check_options INTERFACE -Wno-maybe-uninitialized)
endif()

kvs_check_library(check_kit SOURCES kit/kit.cpp)
kvs_check_library(check_arguments SOURCES runner/arguments.cpp LINK kvstore_commit CLI11::CLI11)
kvs_check_library(check_runner SOURCES runner/runner.cpp runner/pool.cpp runner/report.cpp runner/worker.cpp
  LINK kvstore_host nlohmann_json::nlohmann_json)
kvs_check_library(check_abi SOURCES abi/abi_cases.cpp)
add_subdirectory(storage)
add_subdirectory(transport)
add_subdirectory(api)

kvs_check_program(kvstore-plugin-check SOURCES main.cpp PARTS
  check_abi
  check_transport_node check_transport check_api
  check_drivers check_disk_model check_disk check_log_cases check_state_cases check_storage_cases check_fault_cases)
add_executable(kvstore::plugin-check ALIAS kvstore-plugin-check)
