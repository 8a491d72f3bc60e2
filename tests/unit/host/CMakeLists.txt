# One shared object per defect.
set(bad_plugins ENTRY NULL_MANIFEST MAGIC SMALL_MANIFEST MAJOR MINOR POINTERS ENDIAN NO_ID NO_LOAD NO_INTERFACES
  INTERFACE MIN_MINOR NULL_INTERFACE SMALL_TABLE NULL_FUNCTION LOAD SCHEMA OLD_MINOR ID_SPACE ID_CONTROL FORMAT)
set(bad_plugin_dir ${CMAKE_CURRENT_BINARY_DIR}/plugins)
set(definitions KVS_BAD_GOOD=0)
set(number 0)
foreach(defect ${bad_plugins})
  math(EXPR number "${number} + 1")
  list(APPEND definitions KVS_BAD_${defect}=${number})
endforeach()
set(bad_plugin_targets "")
foreach(defect GOOD ${bad_plugins})
  string(TOLOWER ${defect} file)
  kvs_add_plugin(NAME host_test_plugin_${file} SOURCES bad_plugins/bad_plugin.cpp OUTPUT_DIRECTORY ${bad_plugin_dir})
  set_target_properties(host_test_plugin_${file} PROPERTIES OUTPUT_NAME ${file})
  target_compile_definitions(host_test_plugin_${file} PRIVATE KVS_BAD=KVS_BAD_${defect} ${definitions})
  list(APPEND bad_plugin_targets host_test_plugin_${file})
endforeach()
set_property(TARGET host_test_plugin_entry PROPERTY LINK_OPTIONS) # they require the entry point
add_library(host_test_plugin_unresolved MODULE bad_plugins/unresolved.cpp)
set_target_properties(host_test_plugin_unresolved PROPERTIES PREFIX "" OUTPUT_NAME unresolved
  LIBRARY_OUTPUT_DIRECTORY ${bad_plugin_dir})

kvs_test(host_test LABEL unit
  SOURCES config_test.cpp config_files_test.cpp command_line_test.cpp loader_test.cpp services_test.cpp
          metrics_test.cpp log_test.cpp memory_budget_test.cpp plugin_options_test.cpp
  LINK kvstore_host nlohmann_json::nlohmann_json)
target_compile_definitions(host_test PRIVATE KVS_TEST_PLUGIN_DIR="${bad_plugin_dir}"
  KVS_CONFIG_DIR="${CMAKE_SOURCE_DIR}/config")
add_dependencies(host_test ${bad_plugin_targets} host_test_plugin_unresolved)
