find_package(yaml-cpp REQUIRED)

kvs_library(kvstore_etcd_flags
  SOURCES command_line.cpp flag_table.cpp flags.cpp go_syntax.cpp network.cpp translation.cpp
  LINK kvstore_daemon PCH json)
target_link_libraries(kvstore_etcd_flags PRIVATE nlohmann_json::nlohmann_json ${YAML_CPP_LIBRARIES})
kvs_optimise_lightly(kvstore_etcd_flags)

kvs_add_daemon(kvstore-etcd kvstore_etcd_flags)
