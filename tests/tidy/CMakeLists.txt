kvs_test(tidy_test LABEL tidy SOURCES deploy_test.cpp layering_test.cpp documents_test.cpp references_test.cpp tree.cpp
  LINK nlohmann_json::nlohmann_json)
target_compile_definitions(tidy_test PRIVATE KVS_SOURCE_DIR="${CMAKE_SOURCE_DIR}")

set(needs ${CMAKE_SOURCE_DIR}/tests/support/needs)
add_test(NAME tidy.format COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check-format)
add_test(NAME tidy.scripts COMMAND ${needs} shellcheck ${CMAKE_CURRENT_SOURCE_DIR}/check-scripts)
add_test(NAME tidy.alerts COMMAND ${needs} promtool promtool check rules ${CMAKE_SOURCE_DIR}/deploy/alerts.yml)
add_test(NAME tidy.alerts-fire COMMAND ${needs} promtool promtool test rules ${CMAKE_CURRENT_SOURCE_DIR}/alerts_test.yml)
add_test(NAME tidy.skips COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check-skips)
set_tests_properties(tidy.format tidy.scripts tidy.alerts tidy.alerts-fire tidy.skips PROPERTIES LABELS tidy TIMEOUT 300)
