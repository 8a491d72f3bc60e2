kvs_test(tidy_test LABEL tidy SOURCES deploy_test.cpp layering_test.cpp documents_test.cpp references_test.cpp tree.cpp
  LINK nlohmann_json::nlohmann_json)
target_compile_definitions(tidy_test PRIVATE KVS_SOURCE_DIR="${CMAKE_SOURCE_DIR}")

find_program(KVS_CLANG_FORMAT clang-format)
find_program(KVS_SHELLCHECK shellcheck)
if(KVS_CLANG_FORMAT AND EXISTS ${CMAKE_SOURCE_DIR}/.git)
  add_test(NAME tidy.format COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check-format ${KVS_CLANG_FORMAT})
  set_tests_properties(tidy.format PROPERTIES LABELS tidy TIMEOUT 120)
endif()
if(KVS_SHELLCHECK)
  add_test(NAME tidy.scripts
    COMMAND ${KVS_SHELLCHECK} -x scripts/install-deps scripts/build scripts/test scripts/run-cluster scripts/soak
            scripts/fuzz scripts/common.sh .ci/run tests/tidy/check-format tests/cluster/proxy/through-nginx bench/common.sh bench/idle-watchers
            bench/load-generator bench/request-ids bench/ttl-lateness
            tests/docs/shell.sh tests/docs/provoke.sh tests/docs/bin/kvstore-client
            scripts/package scripts/build-image deploy/man/make-page deploy/debian/postinst deploy/debian/prerm
            deploy/debian/postrm tests/package/prepare tests/package/bin/ssh tests/package/bin/scp
    WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
  set_tests_properties(tidy.scripts PROPERTIES LABELS tidy TIMEOUT 120)
endif()

find_program(KVS_PROMTOOL promtool)
if(KVS_PROMTOOL)
  add_test(NAME tidy.alerts COMMAND ${KVS_PROMTOOL} check rules ${CMAKE_SOURCE_DIR}/deploy/alerts.yml)
  add_test(NAME tidy.alerts-fire COMMAND ${KVS_PROMTOOL} test rules ${CMAKE_CURRENT_SOURCE_DIR}/alerts_test.yml)
  set_tests_properties(tidy.alerts tidy.alerts-fire PROPERTIES LABELS tidy TIMEOUT 60)
endif()
