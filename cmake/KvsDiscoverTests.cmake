# Read by CTest when it starts; see kvs_discover_tests() in KvsBuild.cmake.
#
# doctest's own doctest_discover_tests() is not used.  It splits a name at a semicolon into entries
# that pass without running anything, and it cannot set more than one environment variable.

# Adds the entry AREA.CASE for each case that `command` lists.  CASE is the name of the case with
# hyphens for spaces and punctuation, so that `ctest -R` takes it without quoting.  No other
# test runs beside the cases in `alone`.  Those that match `in_turn` run one at a time.
function(kvs_add_cases area command environment properties alone in_turn)
  execute_process(COMMAND ${command} --list-test-cases OUTPUT_VARIABLE text RESULT_VARIABLE status)
  string(REGEX REPLACE "(\\[doctest\\] [^\n]*|=====+)\n" "" text "${text}")
  if(NOT status EQUAL 0 OR text STREQUAL "")
    add_test(${area}.NOT-BUILT-OR-NO-CASES false)
    set_tests_properties(${area}.NOT-BUILT-OR-NO-CASES PROPERTIES ${properties})
    return()
  endif()

  # The wildcard "?" stands in for each character that is special in a CMake list or a filter.
  string(REGEX REPLACE "[][;,*\\]" "?" text "${text}")
  string(REGEX MATCHALL "[^\n]+" filters "${text}")
  list(REMOVE_DUPLICATES filters) # cases of the same name share an entry
  foreach(filter ${filters})
    string(REGEX MATCHALL "[A-Za-z0-9_]+" words "${filter}")
    list(JOIN words "-" case)
    add_test(${area}.${case} ${command} "--test-case=${filter}")
    # doctest reports success when a filter selects nothing.
    set_tests_properties(${area}.${case} PROPERTIES ${properties} ENVIRONMENT "${environment}"
      FAIL_REGULAR_EXPRESSION "test cases: +0 ")
    # The cases on real servers that scripts/test --quick runs.
    if(${area}.${case} MATCHES "^(cli|routes|docs.pages|backup.run|mirror.copy|sharding.http|grpc.(kv|etcdctl|native)|releases.data-every)[-.]")
      set_tests_properties(${area}.${case} PROPERTIES LABELS quick)
    endif()
    list(FIND alone ${case} position)
    if(position GREATER -1)
      set_tests_properties(${area}.${case} PROPERTIES RUN_SERIAL TRUE)
    elseif(in_turn AND case MATCHES "${in_turn}")
      set_tests_properties(${area}.${case} PROPERTIES RESOURCE_LOCK ${area})
    endif()
  endforeach()
endfunction()
