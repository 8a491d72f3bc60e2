kvs_library(kvstore_data_dir
  SOURCES damage_mark.cpp durable_file.cpp identity_file.cpp layout.cpp node_files.cpp restore_plan.cpp
  LINK kvstore_base kvstore_wire PCH json)
target_link_libraries(kvstore_data_dir PRIVATE Boost::headers nlohmann_json::nlohmann_json kvstore_sdk)
