find_package(SQLite3 REQUIRED)

kvs_library(kvstore_client_etcd
  SOURCES auth.cpp bolt.cpp converter.cpp file.cpp sorter.cpp state.cpp
  LINK kvstore_client_backup kvstore_wire)
target_link_libraries(kvstore_client_etcd PRIVATE OpenSSL::Crypto SQLite::SQLite3)
kvs_optimise_lightly(kvstore_client_etcd)

# Separate, so that the reader of files contains no generated code.
kvs_library(kvstore_client_etcd_grpc SOURCES client.cpp LINK kvstore_client_grpc kvstore_etcd_proto)
target_include_directories(kvstore_client_etcd_grpc PRIVATE ../lib)
target_link_libraries(kvstore_client_etcd_grpc PRIVATE kvstore::sdk)
kvs_optimise_lightly(kvstore_client_etcd_grpc)
