# kvs_check_plugin(<target> KIND log|state|transport|api [ARGS <argument>...] [NO_SKIPS]
#                  [NAME <prefix>] [PROGRAM <target>] [PROPERTIES <name> <value>...])
#
# Adds a CTest entry <target>.<kind>.<case> for each case of kvstore-plugin-check.
#   ARGS        further arguments of the program, such as --config, --strict or --exclude
#   NO_SKIPS    a case that is skipped fails
#   NAME        replaces <target>.<kind>, to check one plugin with several configurations
#   PROGRAM     another program with the same command line
#   PROPERTIES  properties of the entries, such as LABELS
# The project must call enable_testing().
include_guard(GLOBAL)

function(kvs_check_plugin target)
  cmake_parse_arguments(PARSE_ARGV 1 ARG "NO_SKIPS" "KIND;NAME;PROGRAM" "ARGS;PROPERTIES")
  if(NOT TARGET ${target})
    message(FATAL_ERROR "kvs_check_plugin: '${target}' is not a target: call kvs_add_plugin() first")
  endif()
  if(NOT ARG_KIND MATCHES "^(log|state|transport|api)$")
    message(FATAL_ERROR "kvs_check_plugin: invalid KIND '${ARG_KIND}': use log, state, transport or api")
  endif()
  if(ARG_UNPARSED_ARGUMENTS)
    message(FATAL_ERROR "kvs_check_plugin: unknown arguments '${ARG_UNPARSED_ARGUMENTS}': put them after ARGS")
  endif()
  if(NOT ARG_NAME)
    set(ARG_NAME ${target}.${ARG_KIND})
  endif()
  if(NOT ARG_PROGRAM)
    set(ARG_PROGRAM kvstore::plugin-check)
  endif()
  set(on_skip SKIP_REGULAR_EXPRESSION)
  if(ARG_NO_SKIPS)
    set(on_skip FAIL_REGULAR_EXPRESSION)
  endif()

  # Brackets keep quotes, semicolons and dollar signs of the arguments as they are.
  set(command "[==[$<TARGET_FILE:${ARG_PROGRAM}>]==] ${ARG_KIND} [==[$<TARGET_FILE:${target}>]==]")
  foreach(argument IN LISTS ARG_ARGS)
    string(APPEND command " [==[${argument}]==]")
  endforeach()
  set(properties "${on_skip} [==[SKIP  (MUST|SHOULD|PERF) ]==]")
  foreach(word IN LISTS ARG_PROPERTIES)
    string(APPEND properties " [==[${word}]==]")
  endforeach()

  # CTest reads this script when it starts.  If the program cannot list its cases, one entry runs
  # it without --case, and fails with the reason.
  set(script ${CMAKE_CURRENT_BINARY_DIR}/${ARG_NAME}.cases.cmake)
  file(GENERATE OUTPUT ${script} CONTENT "
    execute_process(COMMAND ${command} --list OUTPUT_VARIABLE text ERROR_QUIET)
    string(REGEX REPLACE \" [^\\n]*\\n\" \";\" cases \"\${text}\")
    foreach(case \${cases})
      add_test(${ARG_NAME}.\${case} ${command} --case \${case})
      set_tests_properties(${ARG_NAME}.\${case} PROPERTIES ${properties})
    endforeach()
    if(NOT cases)
      add_test(${ARG_NAME} ${command})
      set_tests_properties(${ARG_NAME} PROPERTIES ${properties})
    endif()\n")
  set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${script})
endfunction()
