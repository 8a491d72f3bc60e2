# Copies source files of the core and applies the replacements of planted_bugs.txt to the copies.
#
#   cmake -DCORE=dir -DFILES=a.cpp;b.cpp -DOUTPUT=dir -P plant_bugs.cmake
#
# Also writes OUTPUT/planted_bugs.inc, the rows for mutants.cpp.
cmake_minimum_required(VERSION 3.25)

# Replaces the only occurrence of `old` in the text of `file` by `new`.
function(replace bug file old new)
  string(REGEX REPLACE "[][().*+?^$|\\]" "\\\\\\0" pattern "${old}")
  string(REPLACE " " "[ \n]+" pattern "${pattern}")
  string(REGEX MATCH "${pattern}" first "${text_${file}}")
  string(REGEX MATCHALL "${pattern}" all "${text_${file}}")
  if(first STREQUAL "" OR NOT first STREQUAL all)
    message(SEND_ERROR "planted bug '${bug}': core/${file} must contain this text exactly once: "
      "${old}\nUpdate tests/sim/planted_bugs.txt.")
    return()
  endif()
  string(REPLACE "${first}" "${new}" text "${text_${file}}")
  set(text_${file} "${text}" PARENT_SCOPE)
endfunction()

# An unchanged file keeps its time stamp, so that it is not compiled again.
function(write file text)
  file(WRITE ${OUTPUT}/${file}.new "${text}")
  file(COPY_FILE ${OUTPUT}/${file}.new ${OUTPUT}/${file} ONLY_IF_DIFFERENT)
  file(REMOVE ${OUTPUT}/${file}.new)
endfunction()

foreach(file ${FILES})
  file(READ ${CORE}/${file} text_${file})
endforeach()

set(number 0)
file(STRINGS ${CMAKE_CURRENT_LIST_DIR}/planted_bugs.txt lines REGEX "^[^#]")
foreach(line IN LISTS lines)
  if(line MATCHES "^(formation |revocation |keyspaces |identity |mirror |lineage |repair )?bug (.+)")
    set(bug "${CMAKE_MATCH_2}")
    set(run run)
    if(CMAKE_MATCH_1)
      string(STRIP "run_${CMAKE_MATCH_1}" run)
    endif()
    math(EXPR number "${number} + 1")
    string(APPEND rows "{\"${bug}\", StorageBug::kNone, ${number}, ${run}},\n")
  elseif(line MATCHES "^seed ([0-9]+)$")
    string(REGEX REPLACE "},\n$" ", ${CMAKE_MATCH_1}},\n" rows "${rows}") # extends the last row
  elseif(line MATCHES "^in (.+)")
    set(file "${CMAKE_MATCH_1}")
  elseif(line MATCHES "^- (.+)")
    set(old "${CMAKE_MATCH_1}")
  elseif(line MATCHES "^\\+ (.+)")
    string(REPLACE BUG "(::active_bug == ${number})" new "${CMAKE_MATCH_1}")
    replace("${bug}" ${file} "${old}" "${new}")
  else()
    message(SEND_ERROR "planted_bugs.txt: invalid line: ${line}")
  endif()
endforeach()

foreach(file ${FILES})
  write(${file} "extern int active_bug;\n#line 1\n${text_${file}}")
endforeach()
write(planted_bugs.inc "${rows}")
