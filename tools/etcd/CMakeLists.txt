find_package(ZLIB REQUIRED)
pkg_check_modules(ZIP REQUIRED IMPORTED_TARGET GLOBAL libzip)
find_library(KVS_CRYPT_LIBRARY crypt REQUIRED)

kvs_library(kvstore_client_etcd
  SOURCES archive.cpp auth.cpp bolt.cpp converter.cpp file.cpp scratch_state.cpp snapshot_writer.cpp sorter.cpp sqlite.cpp state.cpp
    wal.cpp
  LINK kvstore_client_common kvstore_etcd_export kvstore_seal kvstore_wire)
target_link_libraries(kvstore_client_etcd PRIVATE SQLite3::SQLite3 PkgConfig::ZIP ZLIB::ZLIB ${KVS_CRYPT_LIBRARY})
kvs_optimise_lightly(kvstore_client_etcd)

# Separate, so that the reader of files contains no generated code.
kvs_library(kvstore_client_etcd_grpc SOURCES client.cpp LINK kvstore_client_grpc kvstore_etcd_proto)
target_include_directories(kvstore_client_etcd_grpc PRIVATE ${CMAKE_SOURCE_DIR}/client/lib ${CMAKE_SOURCE_DIR}/tools)
target_link_libraries(kvstore_client_etcd_grpc PRIVATE kvstore::sdk)
kvs_optimise_lightly(kvstore_client_etcd_grpc)
