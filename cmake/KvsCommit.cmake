# The library kvstore_commit, which implements core/base/commit.hpp.
#
# Every build runs this file as a script, which rewrites the library's source only if the commit has
# changed.
if(NOT CMAKE_SCRIPT_MODE_FILE)
  set(commit_source ${CMAKE_BINARY_DIR}/commit.cpp)
  add_custom_target(kvstore_find_commit BYPRODUCTS ${commit_source} COMMENT "Finding the commit" VERBATIM
    COMMAND ${CMAKE_COMMAND} -DSOURCE=${CMAKE_SOURCE_DIR} -DOUTPUT=${commit_source} -P ${CMAKE_CURRENT_LIST_FILE})
  add_library(kvstore_commit STATIC ${commit_source})
  target_include_directories(kvstore_commit INTERFACE ${CMAKE_SOURCE_DIR}/core)
  set_target_properties(kvstore_commit PROPERTIES UNITY_BUILD OFF)
  add_dependencies(kvstore_commit kvstore_find_commit)
  return()
endif()

cmake_minimum_required(VERSION 3.25)
set(commit [[$Format:%H$]]) # git archive replaces this, see .gitattributes
if(NOT commit MATCHES "^[0-9a-f]+$")
  # Without --git-dir, git would also find an unrelated repository above the source tree.
  execute_process(COMMAND git --git-dir=${SOURCE}/.git rev-parse --verify HEAD
    OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
endif()
if(NOT commit MATCHES "^[0-9a-f]+$")
  set(commit unknown)
endif()
file(CONFIGURE OUTPUT ${OUTPUT} @ONLY
  CONTENT "namespace kvstore {\nconst char* source_commit() { return \"@commit@\"; }\n}\n")
