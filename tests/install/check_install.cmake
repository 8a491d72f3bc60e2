# cmake -DPREFIX=<installed tree> -DWORK=<scratch> -DGENERATOR=... -P check_install.cmake
include(${CMAKE_CURRENT_LIST_DIR}/run.cmake)

file(REMOVE_RECURSE ${WORK})
file(MAKE_DIRECTORY ${WORK})

run(${PREFIX}/bin/kvstore-client --version)
run(${PREFIX}/bin/kvstore-server --list-plugins)
foreach(plugin storage-leveldb storage-sqlite log-file transport-thrift api-http api-grpc)
  expect("${PREFIX}/lib/kvstore/plugins/${plugin}.so")
endforeach()
run(${PREFIX}/bin/kvstore-server --config ${PREFIX}/share/kvstore/config/single.json --check-config)
run(${PREFIX}/bin/kvstore-server --config ${PREFIX}/share/kvstore/config/etcd.json --check-config)
foreach(file lib/systemd/system/kvstore-server.service lib/sysusers.d/kvstore.conf)
  if(NOT EXISTS ${PREFIX}/${file})
    message(FATAL_ERROR "${file} was not installed")
  endif()
endforeach()
run(protoc -I${PREFIX}/share/kvstore/proto -o ${WORK}/descriptors kvstore.proto etcd/kv.proto)

run(${CMAKE_COMMAND} -G ${GENERATOR} -S ${CMAKE_CURRENT_LIST_DIR}/client -B ${WORK}/client
  -DCMAKE_PREFIX_PATH=${PREFIX} -DCMAKE_CXX_FLAGS=${CXX_FLAGS})
build(${WORK}/client)
run(${WORK}/client/program)
expect("^unreachable unreachable\n$")
if(EXISTS ${PREFIX}/lib/kvstore/dev/libstdc++.so.6) # this machine's may be new enough, but not every user's
  run(ldd ${WORK}/client/program)
  expect("/lib/kvstore/dev/libstdc")
endif()
file(REMOVE_RECURSE ${WORK})
