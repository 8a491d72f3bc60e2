# Goal: the case named for a sabotage catches it.
# Method: runs the case on the wrapper twice.  It must fail with the fault, and pass without it.
# The file that includes this one defines run_check() and sets name, case and problem.
set(ENV{KVS_SABOTAGE} ${name})
run_check(with_fault)
if(NOT status EQUAL 1 OR NOT output MATCHES "\nFAIL  [A-Z]+ +${case} ")
  message(FATAL_ERROR "${case} did not catch ${name} (exit status ${status}):\n${output}")
endif()
if(NOT output MATCHES "\n  Problem: [^\n]*${problem}")
  message(FATAL_ERROR "${case} failed, but its message lacks '${problem}':\n${output}")
endif()
message("${output}")

unset(ENV{KVS_SABOTAGE})
run_check(without_fault)
if(NOT status EQUAL 0 OR NOT output MATCHES "\nPASS  [A-Z]+ +${case} ")
  message(FATAL_ERROR "${case} does not pass without the fault (exit status ${status}):\n${output}")
endif()
