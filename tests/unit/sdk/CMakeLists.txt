kvs_test(sdk_test LABEL unit SOURCES engine_test.cpp json_test.cpp options_test.cpp storage_test.cpp text_test.cpp
  LINK kvstore::sdk kvs_fake_engine nlohmann_json::nlohmann_json)
