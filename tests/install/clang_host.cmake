# Builds the server and its plugins with clang, without optimisation.
# WORK/mixed then has this server with the plugins of the installed tree.
#
# cmake -DPREFIX=<installed tree> -DSOURCE=<this project> -DWORK=<build directory> -DGENERATOR=...
#   -DCC=... -DCXX=... -DWERROR=ON|OFF -P clang_host.cmake
include(${CMAKE_CURRENT_LIST_DIR}/run.cmake)

run(${needs} ${CXX} ${CMAKE_COMMAND} -G ${GENERATOR} -S ${SOURCE} -B ${WORK} -DCMAKE_BUILD_TYPE=None
  -DCMAKE_C_COMPILER=${CC} -DCMAKE_CXX_COMPILER=${CXX}
  -DCMAKE_UNITY_BUILD=ON -DKVS_UNIT_FILES=0 -DKVS_WERROR=${WERROR})
build(${WORK} --parallel 2
  --target kvstore-server log-file storage-leveldb storage-sqlite transport-thrift api-http)
file(COPY ${WORK}/bin/kvstore-server DESTINATION ${WORK}/mixed/bin)
file(CREATE_LINK ${PREFIX}/lib ${WORK}/mixed/lib SYMBOLIC)
