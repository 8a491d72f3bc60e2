kvs_test(sdk_test LABEL unit SOURCES json_test.cpp options_test.cpp storage_test.cpp text_test.cpp LINK kvstore::sdk nlohmann_json::nlohmann_json)
