find_package(valijson REQUIRED)
find_package(CLI11 REQUIRED)
find_package(fmt REQUIRED)
find_package(prometheus-cpp REQUIRED)

# Separate, because kvstore-client reads paths, secret files and variables too.
kvs_library(kvstore_secret_file SOURCES secret_file.cpp user_path.cpp variables.cpp LINK kvstore_base)
target_include_directories(kvstore_secret_file PUBLIC ${CMAKE_SOURCE_DIR})
kvs_library(kvstore_flag_values SOURCES flag_values.cpp LINK kvstore_secret_file CLI11::CLI11)

# The schema is compiled in, so that the program and the published file cannot differ.
set(schema ${CMAKE_SOURCE_DIR}/config/schema.json)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${schema})
file(READ ${schema} KVS_CONFIG_SCHEMA)
file(CONFIGURE OUTPUT config_schema.cpp CONTENT
"namespace kvstore::host {
extern const char kConfigSchemaText[];
const char kConfigSchemaText[] = R\"kvs(@KVS_CONFIG_SCHEMA@)kvs\";
}  // namespace kvstore::host
" @ONLY)

kvs_library(kvstore_host
  SOURCES config.cpp tls_config.cpp json_check.cpp log_levels.cpp log_output.cpp metrics.cpp plugin_options.cpp process_metrics.cpp services.cpp manifest_check.cpp loader.cpp child_program.cpp command_line.cpp
          config_checks.cpp config_values.cpp etcd_metrics.cpp exposure.cpp key_source.cpp lost_settings.cpp memory_budget.cpp secret_options.cpp
          ${CMAKE_CURRENT_BINARY_DIR}/config_schema.cpp
  LINK kvstore_base kvstore_sdk kvstore_plugin PCH json)
target_include_directories(kvstore_host PUBLIC ${CMAKE_SOURCE_DIR})
target_link_libraries(kvstore_host PRIVATE kvstore_flag_values nlohmann_json::nlohmann_json valijson CLI11::CLI11 fmt::fmt
  prometheus-cpp::core Boost::headers ${CMAKE_DL_LIBS})
target_link_libraries(kvstore_host PUBLIC kvstore_secret_file)
add_subdirectory(tls)
add_subdirectory(issuers)
add_subdirectory(daemon)
add_subdirectory(etcd)
# gcc 12 sees uninitialised members inside std::regex, which valijson uses, when sanitizers are on.
target_compile_options(kvstore_host PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized>)
kvs_optimise_lightly(kvstore_host)
