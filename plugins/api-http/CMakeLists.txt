find_package(Poco REQUIRED COMPONENTS Foundation Net)

# The OpenAPI document is compiled in, with one fragment for each group of routes.
set(KVS_OPENAPI_FRAGMENTS base keys txn leases watch cluster admin namespaces keyspaces mirror auth health)
set(fragments "")
foreach(name ${KVS_OPENAPI_FRAGMENTS})
  set(file ${CMAKE_CURRENT_SOURCE_DIR}/openapi/${name}.json)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${file})
  file(READ ${file} text)
  string(APPEND fragments "R\"kvs(${text})kvs\",\n")
endforeach()
file(CONFIGURE OUTPUT openapi_fragments.cpp CONTENT
"#include <string_view>
namespace kvstore::http {
extern const std::string_view kOpenapiFragments[];
extern const std::size_t kOpenapiFragmentCount;
const std::string_view kOpenapiFragments[] = {
@fragments@};
const std::size_t kOpenapiFragmentCount = sizeof kOpenapiFragments / sizeof kOpenapiFragments[0];
}  // namespace kvstore::http
" @ONLY)

# The console's files are a separate library, so that a change to one does not compile the plugin.
set(ui ${CMAKE_CURRENT_SOURCE_DIR}/ui)
file(GLOB_RECURSE ui_files CONFIGURE_DEPENDS RELATIVE ${ui} ${ui}/*)
list(FILTER ui_files EXCLUDE REGEX "(^|/)([.#]|README[.]md$)|~$")
file(RELATIVE_PATH docs ${ui} ${PROJECT_SOURCE_DIR}/docs)
list(APPEND ui_files ${docs}/reference/runbook.md ${docs}/operate/cluster.md)
list(TRANSFORM ui_files PREPEND ${ui}/ OUTPUT_VARIABLE ui_paths)
set(embed ${CMAKE_CURRENT_SOURCE_DIR}/console/embed.cmake)
add_custom_command(OUTPUT embedded.cpp DEPENDS ${embed} ${ui_paths} VERBATIM
  COMMAND ${CMAKE_COMMAND} -DOUTPUT=embedded.cpp -DFOLDER=${ui} "-DFILES=${ui_files}" -P ${embed})
add_library(api_http_ui STATIC ${CMAKE_CURRENT_BINARY_DIR}/embedded.cpp)
target_include_directories(api_http_ui PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
set_target_properties(api_http_ui PROPERTIES
  CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)

# Everything but the ABI table, so that unit tests can link it.
add_library(api_http STATIC
  api_error.cpp context.cpp exchange.cpp message.cpp options.cpp params.cpp
  request_metrics.cpp router.cpp service.cpp session.cpp
  text/etag.cpp text/flat_lists.cpp text/idempotency_key.cpp text/json_reader.cpp text/json_text.cpp text/key_range.cpp
  text/fold_case.cpp text/percent.cpp text/put_body.cpp text/watch_text.cpp
  handlers/health.cpp handlers/json_body.cpp handlers/kv_common.cpp handlers/kv_list.cpp
  handlers/kv_browse.cpp handlers/kv_range.cpp handlers/kv_read.cpp handlers/kv_stream.cpp handlers/kv_write.cpp
  handlers/metrics.cpp handlers/openapi.cpp handlers/range_params.cpp handlers/routes.cpp
  handlers/batch.cpp handlers/txn.cpp handlers/txn_document.cpp
  handlers/txn_result.cpp handlers/history.cpp handlers/watch.cpp handlers/watch_stream.cpp
  handlers/verb_call.cpp handlers/verb_routes.cpp handlers/snapshot.cpp ${CMAKE_CURRENT_BINARY_DIR}/openapi_fragments.cpp
  console/files.cpp handlers/console.cpp tickets.cpp
  stats/history.cpp stats/sampler.cpp stats/scrape.cpp stats/series.cpp)
target_include_directories(api_http PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(api_http PUBLIC kvstore_api kvstore::sdk nlohmann_json::nlohmann_json Poco::Net
  Poco::Foundation PRIVATE api_http_ui Boost::headers)
set_target_properties(api_http PROPERTIES
  CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
target_compile_options(api_http PRIVATE $<$<CXX_COMPILER_ID:GNU>:-fno-gnu-unique> -fno-semantic-interposition)
kvs_warnings(api_http)
kvs_precompile(api_http json)

kvs_add_plugin(NAME api-http SOURCES plugin.cpp LINK api_http)
kvs_warnings(api-http)
