set(needs ${CMAKE_CURRENT_LIST_DIR}/../support/needs)

# run(COMMAND...): fails the script if the command fails, and sets `output`.
function(run)
  execute_process(COMMAND ${ARGN} RESULT_VARIABLE code OUTPUT_VARIABLE out ERROR_VARIABLE err)
  if(NOT code EQUAL 0)
    message(FATAL_ERROR "${ARGN}: ${code}\n${out}${err}")
  endif()
  set(output "${out}" PARENT_SCOPE)
endfunction()

# build(DIRECTORY [ARGUMENT...]): compiles at a low priority, so that running clusters are not delayed.
function(build)
  run(nice ${CMAKE_COMMAND} --build ${ARGN})
endfunction()

# expect(REGEX): checks the output of the last command.
function(expect text)
  if(NOT output MATCHES "${text}")
    message(FATAL_ERROR "'${text}' is not in:\n${output}")
  endif()
endfunction()
