kvs_test(rules_test LABEL unit SOURCES rules_test.cpp verbs_test.cpp LINK kvstore_node nlohmann_json::nlohmann_json)
