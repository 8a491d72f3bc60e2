# The Debian packages, made by CPack from the components of KvsInstall.cmake.  See scripts/package.
#
# The files that are installed here belong only in a package.  EXCLUDE_FROM_ALL keeps them out of a
# plain `cmake --install`.
set(debian ${CMAKE_SOURCE_DIR}/deploy/debian)

# The changelog provides the maintainer and the time of all files.
file(READ ${debian}/changelog changelog)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${debian}/changelog)
if(NOT changelog MATCHES "^kvstore \\(${PROJECT_VERSION}\\)")
  message(FATAL_ERROR "deploy/debian/changelog must begin with an entry for version ${PROJECT_VERSION}")
endif()
string(REGEX MATCH "\n -- ([^>]*>)" signature "${changelog}")
set(CPACK_PACKAGE_CONTACT ${CMAKE_MATCH_1})

if(KVS_PORTABLE) # another build may update the libraries before this one is packaged
  file(REMOVE_RECURSE ${CMAKE_BINARY_DIR}/licenses)
  file(COPY ${KVS_PORTABLE}/licenses DESTINATION ${CMAKE_BINARY_DIR})
endif()

# kvs_package(COMPONENT SECTION s SUMMARY s DESCRIPTION s...): the package kvstore-COMPONENT.
function(kvs_package component)
  cmake_parse_arguments(ARG "" "SECTION;SUMMARY" "DESCRIPTION" ${ARGN})
  string(TOUPPER CPACK_DEBIAN_${component} prefix)
  list(JOIN ARG_DESCRIPTION "\n" description)
  set(${prefix}_DESCRIPTION "${ARG_SUMMARY}\n${description}" PARENT_SCOPE)
  set(${prefix}_PACKAGE_SECTION ${ARG_SECTION} PARENT_SCOPE)

  set(only COMPONENT ${component} EXCLUDE_FROM_ALL)
  set(documents share/doc/kvstore-${component})
  install(FILES ${debian}/copyright ${debian}/changelog DESTINATION ${documents} ${only})
  if(KVS_PORTABLE)
    install(DIRECTORY ${CMAKE_BINARY_DIR}/licenses DESTINATION ${documents} ${only})
  endif()
  install(CODE "
    set(root \"\$ENV{DESTDIR}\${CMAKE_INSTALL_PREFIX}\")
    file(GLOB pages \${root}/share/man/man1/*.1)
    execute_process(COMMAND gzip -9n \${pages} \${root}/${documents}/changelog COMMAND_ERROR_IS_FATAL ANY)"
    ${only})
endfunction()

# kvs_package_services(COMPONENT UNITS unit... [SYSUSERS file] DATA directory CONFFILES file... MODE permission...):
# the maintainer scripts and the configuration files of a package with systemd units.
function(kvs_package_services component)
  cmake_parse_arguments(ARG "" "SYSUSERS;DATA" "UNITS;CONFFILES;MODE" ${ARGN})
  set(conffiles "")
  foreach(name ${ARG_CONFFILES})
    install(FILES deploy/${name} DESTINATION /etc/kvstore PERMISSIONS ${ARG_MODE}
      COMPONENT ${component} EXCLUDE_FROM_ALL)
    string(APPEND conffiles "/etc/kvstore/${name}\n")
  endforeach()

  set(control ${CMAKE_BINARY_DIR}/debian/${component})
  file(CONFIGURE OUTPUT ${control}/conffiles CONTENT "${conffiles}")
  set(files ${control}/conffiles)
  list(JOIN ARG_UNITS " " UNITS)
  if(ARG_SYSUSERS)
    set(CREATE_USER "systemd-sysusers \${DPKG_ROOT:+--root=\"$DPKG_ROOT\"} ${ARG_SYSUSERS}")
  endif()
  set(DATA ${ARG_DATA})
  foreach(script postinst prerm postrm)
    configure_file(${debian}/${script} ${control}/${script} @ONLY)
    list(APPEND files ${control}/${script})
  endforeach()
  string(TOUPPER CPACK_DEBIAN_${component} prefix)
  set(${prefix}_PACKAGE_CONTROL_EXTRA ${files} PARENT_SCOPE)
endfunction()

kvs_package(server SECTION database SUMMARY "replicated key-value store" DESCRIPTION
  "kvstore stores configuration and metadata, and coordinates distributed"
  "programs. It replicates with Raft and offers transactions, watches and leases"
  "over HTTP, gRPC and etcd's API."
  "."
  "This package contains the server, its plugins, a systemd unit and the"
  "documentation. It does not start the server.")
kvs_package_services(server UNITS kvstore-server.service SYSUSERS kvstore.conf DATA /var/lib/kvstore
  CONFFILES kvstore.json MODE OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
# systemd provides the second name.  The first keeps systemd out of containers.
set(CPACK_DEBIAN_SERVER_PACKAGE_DEPENDS "systemd-standalone-sysusers | systemd-sysusers")
set(CPACK_DEBIAN_SERVER_PACKAGE_RECOMMENDS kvstore-client)

kvs_package(client SECTION database SUMMARY "command-line client for the kvstore key-value store" DESCRIPTION
  "kvstore is a replicated key-value store for configuration and metadata."
  "."
  "This package contains kvstore-client. It reads, writes and watches keys, and"
  "manages the members, users, certificates and backups of a cluster.")
kvs_package_services(client UNITS ${KVS_CLIENT_UNITS} DATA /var/lib/kvstore-backup
  CONFFILES backup.env mirror.env MODE OWNER_READ OWNER_WRITE)
set(CPACK_DEBIAN_CLIENT_PACKAGE_RECOMMENDS rclone)
install(FILES ${debian}/client.lintian-overrides DESTINATION share/lintian/overrides RENAME kvstore-client
  COMPONENT client EXCLUDE_FROM_ALL)

set(introduction "kvstore is a replicated key-value store for configuration and metadata." ".")
# Plugins in C need none of the recommended packages.
if(KVS_PORTABLE)
  kvs_package(dev SECTION devel SUMMARY "plugin SDK for the kvstore key-value store" DESCRIPTION ${introduction}
    "This package contains the headers and CMake files for plugins, and their"
    "conformance tests.")
  set(CPACK_DEBIAN_DEV_PACKAGE_RECOMMENDS "cmake, nlohmann-json3-dev")
else()
  kvs_package(dev SECTION devel SUMMARY "plugin SDK and client library for the kvstore key-value store"
    DESCRIPTION ${introduction}
    "This package contains the headers and CMake files for plugins, their"
    "conformance tests, and the C++ client library.")
  set(CPACK_DEBIAN_DEV_PACKAGE_RECOMMENDS "cmake, libpoco-dev, libssl-dev, nlohmann-json3-dev")
endif()
set(CPACK_DEBIAN_DEV_PACKAGE_SUGGESTS kvstore-server)

set(CPACK_GENERATOR DEB)
set(CPACK_SOURCE_GENERATOR "")
set(CPACK_VERBATIM_VARIABLES ON)
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "") # otherwise it precedes each description
set(CPACK_COMPONENTS_ALL server client dev)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SOURCE kvstore)
if(KVS_PORTABLE)
  set(CPACK_DEBIAN_PACKAGE_ARCHITECTURE ${KVS_PORTABLE_ARCHITECTURE})
  set(CPACK_DEBIAN_PACKAGE_DEPENDS "libc6 (>= ${KVS_PORTABLE_GLIBC})")
  string(PREPEND CPACK_DEBIAN_SERVER_PACKAGE_DEPENDS "${CPACK_DEBIAN_PACKAGE_DEPENDS}, ")
else()
  set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
endif()
set(CPACK_DEBIAN_DEBUGINFO_PACKAGE ON) # also strips the programs
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)
