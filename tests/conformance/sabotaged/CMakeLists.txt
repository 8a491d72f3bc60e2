# Plugins with one deliberate fault each, and the cases of kvstore-plugin-check that catch them.
set(KVS_PLUGIN_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/plugins)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS README.md)
file(READ README.md readme)

# kvs_wrapper(NAME SOURCE...): a plugin that is built with wrapper.hpp.
function(kvs_wrapper name)
  kvs_add_plugin(NAME ${name} SOURCES ${ARGN} LINK Threads::Threads ${CMAKE_DL_LIBS})
  kvs_warnings(${name})
endfunction()

# kvs_sabotage(NAME KIND kind CASE case PLUGIN wrapper [WRAPS good-plugin] [PROBLEM regex]
#              [ARGS ...] [FAULT_ARGS ...]): the CTest entry sabotaged.NAME.
# PROBLEM must occur in the message of the failure.  FAULT_ARGS apply only to the run with the fault.
function(kvs_sabotage name)
  cmake_parse_arguments(PARSE_ARGV 1 ARG "" "KIND;CASE;PLUGIN;WRAPS;PROBLEM" "ARGS;FAULT_ARGS")
  if(NOT readme MATCHES "\n\\| `${name}` \\|[^\n]*\\| `${ARG_CASE}` \\|\n")
    message(SEND_ERROR "add a row to tests/conformance/sabotaged/README.md: | `${name}` | ... | `${ARG_CASE}` |")
  endif()
  set(words "")
  foreach(argument IN LISTS ARG_ARGS)
    string(APPEND words " [==[${argument}]==]")
  endforeach()
  if(NOT ARG_WRAPS)
    set(ARG_WRAPS ${ARG_PLUGIN})
  endif()
  set(script ${CMAKE_CURRENT_BINARY_DIR}/${name}.cmake)
  file(GENERATE OUTPUT ${script} CONTENT "
    set(name ${name})
    set(case ${ARG_CASE})
    set(problem [==[${ARG_PROBLEM}]==])
    set(with_fault ${ARG_FAULT_ARGS})
    set(ENV{KVS_WRAPPED} [==[$<TARGET_FILE:${ARG_WRAPS}>]==])
    function(run_check extra)
      execute_process(COMMAND [==[$<TARGET_FILE:kvstore-plugin-check>]==] ${ARG_KIND}
        [==[$<TARGET_FILE:${ARG_PLUGIN}>]==] --strict --seed 1 --case ${ARG_CASE} ${words} \${\${extra}}
        RESULT_VARIABLE status OUTPUT_VARIABLE output ERROR_VARIABLE output)
      set(status \"\${status}\" PARENT_SCOPE)
      set(output \"\${output}\" PARENT_SCOPE)
    endfunction()
    include([==[${CMAKE_CURRENT_FUNCTION_LIST_DIR}/expect_caught.cmake]==])\n")
  add_test(NAME sabotaged.${name} COMMAND ${CMAKE_COMMAND} -P ${script})
  set_tests_properties(sabotaged.${name} PROPERTIES LABELS conformance
    ENVIRONMENT TSAN_OPTIONS=suppressions=${CMAKE_SOURCE_DIR}/tests/support/tsan.supp)
endfunction()

# ---- logs and states

# ---- transports
kvs_wrapper(sabotaged-transport transport.cpp)
set(transport KIND transport PLUGIN sabotaged-transport WRAPS transport-loopback)
kvs_sabotage(double-release ${transport} CASE release-on-stop PROBLEM "released twice")
kvs_sabotage(no-release ${transport} CASE release-on-stop PROBLEM "had not been released")
kvs_sabotage(blocking-send ${transport} CASE send-does-not-block PROBLEM "must not block")
kvs_sabotage(reorders-messages ${transport} CASE messages-keep-order PROBLEM "message 0 on lane")
kvs_sabotage(event-after-stop ${transport} CASE no-event-after-stop PROBLEM "after stop")
kvs_sabotage(no-writable ${transport} CASE writable-follows-busy PROBLEM "for a WRITABLE event")
kvs_sabotage(ignores-message-flags ${transport} CASE message-unknown-flags PROBLEM "expected UNSUPPORTED")
kvs_sabotage(finish-ignores-receiver ${transport} CASE stream-finish-fails PROBLEM "expected CORRUPT")

# ---- API plugins
kvs_wrapper(sabotaged-api api.cpp)
set(api KIND api PLUGIN sabotaged-api WRAPS api-http ARGS ${KVS_HTTP_CLIENT_ARGS})
kvs_sabotage(answers-before-commit ${api} CASE response-follows-completion PROBLEM "before the transaction")
kvs_sabotage(success-on-indeterminate ${api} CASE indeterminate-is-not-success PROBLEM "told of success")
kvs_sabotage(success-on-denied ${api} CASE failed-put-is-not-success PROBLEM "DENIED")
kvs_sabotage(resubmits-indeterminate ${api} CASE indeterminate-is-not-resubmitted PROBLEM "submitted again")
kvs_sabotage(stale-reads ${api} CASE get-is-linearizable PROBLEM "KVS_READ_STALE")
kvs_sabotage(keeps-borrowed-item ${api} CASE borrowed-data-is-copied) # or a sanitizer reports it
kvs_sabotage(reads-in-completion ${api} CASE completions-do-not-block PROBLEM "inside a completion")
kvs_sabotage(no-calls-end ${api} CASE call-more-is-ended PROBLEM "calls_end")
kvs_sabotage(leaks-reader ${api} CASE readers-are-closed PROBLEM "did not close")
kvs_sabotage(calls-engine-after-stop ${api} CASE no-engine-call-after-stop PROBLEM "after stop")
kvs_sabotage(no-watch-credit ${api} CASE watch-returns-credit PROBLEM "watch_credit")

# ---- power cuts
kvs_wrapper(journal journal.cpp)
kvs_sabotage(ignores-log-sync KIND log CASE log-power-cut-keeps-synced PLUGIN journal)
kvs_sabotage(raw-system-call-sync KIND log CASE log-sync-flag-calls-fsync PLUGIN journal
  PROBLEM "raw system calls")
kvs_sabotage(reset-not-durable KIND log CASE log-crash-in-reset PLUGIN journal)
kvs_sabotage(create-not-durable KIND log CASE log-power-cut-after-create PLUGIN journal)
kvs_sabotage(no-barrier-before-commit-record KIND log CASE log-crash-in-write PLUGIN journal)
kvs_sabotage(msync-async KIND log CASE log-power-cut-keeps-synced PLUGIN journal
  ARGS --config [[{"method": "mmap"}]])
kvs_sabotage(open-does-not-sync KIND log CASE log-sync-covers-what-open-found PLUGIN journal)
kvs_sabotage(open-does-not-rewrite KIND log CASE log-open-rewrites-what-a-failed-sync-left PLUGIN journal)
kvs_sabotage(state-sync-does-nothing KIND state CASE state-power-cut-keeps-synced PLUGIN journal)
kvs_sabotage(ignores-kv-sync KIND state CASE state-crash-in-write PLUGIN journal)
kvs_sabotage(mark-in-second-transaction KIND state CASE state-crash-in-write PLUGIN journal)
kvs_sabotage(rename-without-file-sync KIND state CASE restore-crash-at-each-step PLUGIN journal)
kvs_sabotage(rename-without-directory-sync KIND state CASE restore-crash-at-each-step PLUGIN journal)
kvs_sabotage(file-sync-instead-of-directory-sync KIND state CASE state-syncs-directories PLUGIN journal)
kvs_sabotage(crashes-on-a-torn-tail KIND log CASE log-crash-in-write PLUGIN journal
  PROBLEM "after a simulated")
kvs_sabotage(recovery-rewrites-in-place KIND log CASE log-power-cut-in-recovery PLUGIN journal)
kvs_sabotage(sync-reports-a-later-mark KIND state CASE state-power-cut-in-concurrent-sync PLUGIN journal)

find_library(LMDB_LIBRARY lmdb REQUIRED)
kvs_wrapper(lmdb-flags lmdb.cpp)
target_include_directories(lmdb-flags PRIVATE ${CMAKE_SOURCE_DIR}/examples)
target_link_libraries(lmdb-flags PRIVATE ${LMDB_LIBRARY} nlohmann_json::nlohmann_json)
kvs_sabotage(lmdb-nosync KIND state CASE state-power-cut-tears-writes PLUGIN lmdb-flags)
kvs_sabotage(lmdb-log-nosync KIND log CASE log-power-cut-tears-writes PLUGIN lmdb-flags)
kvs_sabotage(lmdb-mapasync KIND state CASE state-power-cut-tears-writes PLUGIN lmdb-flags)
set_property(TEST sabotaged.lmdb-mapasync APPEND PROPERTY ENVIRONMENT KVS_LMDB_WRITEMAP=1)

# Without a fault, the journal passes with each kind of system call.
foreach(method dsync writev stdio mmap)
  add_test(NAME sabotaged.correct-with-${method} COMMAND kvstore-plugin-check log $<TARGET_FILE:journal>
    --strict --seed 1 --config "{\"method\": \"${method}\"}" --include "calls-fsync|tears|crash-in-reset|covers|directories")
  set_tests_properties(sabotaged.correct-with-${method} PROPERTIES LABELS conformance)
endforeach()
