# Builds a plugin's project against the installed tree, and runs the project's own CTest entries.
# With QUICK, it only runs the cases that match, on an unoptimised build.
#
# cmake -DPREFIX=<installed tree> -DSOURCE=<project> -DWORK=<scratch> -DGENERATOR=... -DCC=... -DCXX=...
#   -DFLAGS=... [-DLAUNCHER=ccache] [-DSANITIZE=...] [-DKINDS=log,state -DQUICK=<regex>] -P check_project.cmake
include(${CMAKE_CURRENT_LIST_DIR}/run.cmake)

file(REMOVE_RECURSE ${WORK})
run(${needs} ${CXX} ${CMAKE_COMMAND} -G ${GENERATOR} -S ${SOURCE} -B ${WORK} --no-warn-unused-cli
  -DCMAKE_PREFIX_PATH=${PREFIX} -DKVS_SANITIZE=${SANITIZE}
  -DCMAKE_C_COMPILER=${CC} -DCMAKE_C_FLAGS=${FLAGS} -DCMAKE_C_COMPILER_LAUNCHER=${LAUNCHER}
  -DCMAKE_CXX_COMPILER=${CXX} -DCMAKE_CXX_FLAGS=${FLAGS} -DCMAKE_CXX_COMPILER_LAUNCHER=${LAUNCHER})
build(${WORK} --parallel 1)

file(GLOB plugin ${WORK}/*.so)
run(${PREFIX}/bin/kvstore-server --plugin-dir ${WORK} --list-plugins)
expect("${plugin}")
if(QUICK)
  string(REPLACE "," ";" kinds ${KINDS})
  foreach(kind ${kinds})
    run(${PREFIX}/bin/kvstore-plugin-check ${kind} ${plugin} --include ${QUICK})
    message("${output}")
  endforeach()
else()
  run(${CMAKE_CTEST_COMMAND} --test-dir ${WORK} --no-tests=error --output-on-failure)
  message("${output}")
endif()
