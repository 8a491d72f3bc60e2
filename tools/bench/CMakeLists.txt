add_library(kvstore_client_bench STATIC
  response_reader.cpp connection.cpp histogram.cpp keys.cpp pacer.cpp
  results.cpp runner.cpp workload.cpp workload_grpc.cpp grpc_calls.cpp)
target_link_libraries(kvstore_client_bench PUBLIC kvstore_client_common kvstore_client_grpc kvstore::sdk PRIVATE kvstore_proto Boost::headers)
kvs_warnings(kvstore_client_bench)
kvs_precompile(kvstore_client_bench std)
