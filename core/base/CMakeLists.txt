find_package(fmt REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(ISAL REQUIRED IMPORTED_TARGET GLOBAL libisal) # the plugins link it too

kvs_library(kvstore_base SOURCES assert.cpp crc32c.cpp log.cpp node_names.cpp status.cpp codec.cpp LINK fmt::fmt kvstore_sdk)
target_link_libraries(kvstore_base PRIVATE PkgConfig::ISAL)
# Compiled separately, so that the fuzz targets can replace it.
set_source_files_properties(crc32c.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
