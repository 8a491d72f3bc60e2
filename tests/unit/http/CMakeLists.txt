find_package(Poco REQUIRED COMPONENTS Foundation Net)

kvs_test(http_test LABEL unit
  SOURCES base64_test.cpp text_test.cpp put_body_test.cpp key_range_test.cpp error_test.cpp
    openapi_test.cpp params_test.cpp router_test.cpp
    concurrency_limit_test.cpp txn_document_test.cpp batch_plan_test.cpp
    flat_lists_test.cpp stats_test.cpp tickets_test.cpp
  LINK api_http)

add_executable(print_openapi print_openapi.cpp)
target_link_libraries(print_openapi PRIVATE api_http)
kvs_warnings(print_openapi)
find_program(KVS_PERL perl REQUIRED)
add_test(NAME http.openapi-is-valid COMMAND ${KVS_PERL}
  ${CMAKE_CURRENT_SOURCE_DIR}/validate_openapi.pl $<TARGET_FILE:print_openapi>)
set_tests_properties(http.openapi-is-valid PROPERTIES LABELS unit TIMEOUT 60)
