set(properties LABELS conformance TIMEOUT 120)
kvs_scale_timeout(properties)
foreach(group Listing Arguments Reports Cleanup)
  add_test(NAME plugin_check.${group} COMMAND python3 ${CMAKE_CURRENT_SOURCE_DIR}/runner_test.py
    $<TARGET_FILE:kvstore-plugin-check> $<TARGET_FILE:log-file> $<TARGET_FILE:sabotaged-log> ${group})
  set_tests_properties(plugin_check.${group} PROPERTIES ${properties})
endforeach()
