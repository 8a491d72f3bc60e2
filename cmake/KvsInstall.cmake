# `cmake --install`: the usual prefix layout.  The daemon finds its plugins in
# ../lib/kvstore/plugins relative to its executable, so the tree can be moved as a whole.
#
# Each component becomes a Debian package, see KvsPackage.cmake.
set(CMAKE_INSTALL_DOCDIR share/doc/kvstore-server)
include(GNUInstallDirs)
include(CMakePackageConfigHelpers)

# kvs_install_output(FILE COMMAND...): installs what the command prints as FILE.
function(kvs_install_output file)
  install(CODE "
    set(file \"\${CMAKE_INSTALL_PREFIX}/${file}\")
    list(APPEND CMAKE_INSTALL_MANIFEST_FILES \"\${file}\")
    string(PREPEND file \"\$ENV{DESTDIR}\")
    cmake_path(GET file PARENT_PATH folder)
    file(MAKE_DIRECTORY \"\${folder}\")
    set(command [[${ARGN}]])
    execute_process(COMMAND \${command} OUTPUT_FILE \"\${file}\" COMMAND_ERROR_IS_FATAL ANY)")
endfunction()

function(kvs_install_manual program)
  kvs_install_output(share/man/man1/${program}.1 ${CMAKE_SOURCE_DIR}/deploy/man/make-page
    ${CMAKE_CROSSCOMPILING_EMULATOR} $<TARGET_FILE:${program}>)
endfunction()

# Other machines lack the C++ library of a compiler that is not the distribution's own.
# kvs_install_runtime(TARGET...) then gives the current component a copy, which the targets load.
execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-file-name=libstdc++.so.6
  OUTPUT_VARIABLE KVS_RUNTIME OUTPUT_STRIP_TRAILING_WHITESPACE)
file(REAL_PATH ${KVS_RUNTIME} KVS_RUNTIME)
if(NOT KVS_PORTABLE AND NOT KVS_RUNTIME MATCHES "^(/usr)?/lib" AND EXISTS ${KVS_RUNTIME})
  set(KVS_RUNTIME_COPY ${CMAKE_BINARY_DIR}/runtime/libstdc++.so.6)
  file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/runtime)
  execute_process(COMMAND ${CMAKE_STRIP} --strip-unneeded -o ${KVS_RUNTIME_COPY} ${KVS_RUNTIME} COMMAND_ERROR_IS_FATAL ANY)
endif()
function(kvs_install_runtime)
  if(NOT KVS_RUNTIME_COPY)
    return()
  endif()
  set(folder ${CMAKE_INSTALL_DEFAULT_COMPONENT_NAME})
  install(FILES ${KVS_RUNTIME_COPY} DESTINATION lib/kvstore/${folder})
  foreach(target ${ARGN})
    # Otherwise, CMake reserves room for the path with empty entries, which mean the working directory.
    set_target_properties(${target} PROPERTIES BUILD_WITH_INSTALL_RPATH ON INSTALL_RPATH
      $ORIGIN/../$<$<STREQUAL:$<TARGET_PROPERTY:${target},TYPE>,EXECUTABLE>:lib/kvstore/>${folder})
  endforeach()
endfunction()

set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME client)
kvs_install_runtime(kvstore-client)
install(TARGETS kvstore-client RUNTIME DESTINATION bin)
kvs_install_manual(kvstore-client)
set(KVS_CLIENT_UNITS kvstore-backup.service kvstore-backup-verify.service kvstore-backup-verify.timer
  kvstore-mirror.service)
foreach(unit ${KVS_CLIENT_UNITS})
  install(FILES deploy/${unit} DESTINATION lib/systemd/system)
endforeach()
set(completion ${CMAKE_CROSSCOMPILING_EMULATOR} $<TARGET_FILE:kvstore-client> completion)
kvs_install_output(share/bash-completion/completions/kvstore-client ${completion} bash)
kvs_install_output(share/zsh/vendor-completions/_kvstore-client ${completion} zsh)
kvs_install_output(share/fish/vendor_completions.d/kvstore-client.fish ${completion} fish)

set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME server)
set(plugins storage-leveldb storage-sqlite log-file transport-thrift api-http api-grpc)
kvs_install_runtime(kvstore-server kvstore-etcd ${plugins})
install(TARGETS kvstore-server kvstore-etcd RUNTIME DESTINATION bin)
kvs_install_manual(kvstore-server)
kvs_install_manual(kvstore-etcd)
install(TARGETS ${plugins} LIBRARY DESTINATION lib/kvstore/plugins)
install(DIRECTORY config/ DESTINATION ${CMAKE_INSTALL_DATADIR}/kvstore/config FILES_MATCHING PATTERN *.json)
install(DIRECTORY proto/ DESTINATION ${CMAKE_INSTALL_DATADIR}/kvstore/proto FILES_MATCHING PATTERN *.proto)
install(FILES deploy/alerts.yml deploy/grafana-dashboard.json DESTINATION ${CMAKE_INSTALL_DATADIR}/kvstore)
# The unit finds kvstore-server in /usr/local/bin or /usr/bin.
install(FILES deploy/kvstore-server.service DESTINATION lib/systemd/system)
install(FILES deploy/kvstore.sysusers DESTINATION lib/sysusers.d RENAME kvstore.conf)
# Documents keep their places in the source tree, so that the links between them work.
install(FILES README.md CHANGELOG.md LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR})
install(DIRECTORY docs examples DESTINATION ${CMAKE_INSTALL_DOCDIR} USE_SOURCE_PERMISSIONS
  PATTERN build EXCLUDE PATTERN __pycache__ EXCLUDE)
file(GLOB references RELATIVE ${CMAKE_SOURCE_DIR} core/abi/*.md core/sdk/*.md plugin-check/*.md
  plugin-check/*/*.md plugins/*/README.md bindings/*.md bindings/*/README.md client/README.md client/grpc/README.md
  config/README.md deploy/README.md host/METRICS.md)
foreach(reference ${references})
  cmake_path(GET reference PARENT_PATH folder)
  install(FILES ${reference} DESTINATION ${CMAKE_INSTALL_DOCDIR}/${folder})
endforeach()
install(CODE "
  cmake_path(APPEND CMAKE_INSTALL_PREFIX [[${CMAKE_INSTALL_DOCDIR}]] OUTPUT_VARIABLE KVS_DOCUMENTS)
  string(PREPEND KVS_DOCUMENTS \"\$ENV{DESTDIR}\")
  include([[${CMAKE_CURRENT_LIST_DIR}/KvsUnlinkDocuments.cmake]])")

set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME dev)
# For plugin authors: find_package(kvstore), target kvstore::sdk, kvs_add_plugin().
install(DIRECTORY core/abi/include/kvstore core/sdk/include/kvstore DESTINATION include)
set(KVS_PACKAGE_DIR lib/cmake/kvstore)
set_target_properties(kvstore_abi PROPERTIES EXPORT_NAME abi)
set_target_properties(kvstore_sdk PROPERTIES EXPORT_NAME sdk)
install(TARGETS kvstore_abi kvstore_sdk EXPORT kvstoreTargets)
set_target_properties(kvstore-plugin-check PROPERTIES EXPORT_NAME plugin-check)
kvs_install_runtime(kvstore-plugin-check)
install(TARGETS kvstore-plugin-check EXPORT kvstoreTargets RUNTIME DESTINATION bin)
kvs_install_manual(kvstore-plugin-check)
install(FILES plugin-check/cmake/KvsCheckPlugin.cmake DESTINATION ${KVS_PACKAGE_DIR})
install(EXPORT kvstoreTargets NAMESPACE kvstore:: DESTINATION ${KVS_PACKAGE_DIR})
# For programs that use a cluster: find_package(kvstore COMPONENTS client), target kvstore::client.
# It must be compiled with the program's Poco and libstdc++, which a portable build cannot know.
if(NOT KVS_PORTABLE)
  install(DIRECTORY client/include/kvstore DESTINATION include)
  set_target_properties(kvstore_client PROPERTIES EXPORT_NAME client)
  if(KVS_RUNTIME_COPY)
    target_link_libraries(kvstore_client INTERFACE $<INSTALL_INTERFACE:$<INSTALL_PREFIX>/lib/kvstore/dev/libstdc++.so.6>)
  endif()
  install(TARGETS kvstore_client EXPORT kvstoreClientTargets
    ARCHIVE DESTINATION lib INCLUDES DESTINATION include)
  install(EXPORT kvstoreClientTargets NAMESPACE kvstore:: DESTINATION ${KVS_PACKAGE_DIR})
endif()
install(FILES cmake/kvstoreConfig.cmake core/sdk/cmake/KvsAddPlugin.cmake core/sdk/cmake/plugin.map
  DESTINATION ${KVS_PACKAGE_DIR})
# A project that was written for any release builds with every later one.
write_basic_package_version_file(${CMAKE_BINARY_DIR}/kvstoreConfigVersion.cmake
  COMPATIBILITY AnyNewerVersion)
install(FILES ${CMAKE_BINARY_DIR}/kvstoreConfigVersion.cmake DESTINATION ${KVS_PACKAGE_DIR})
