kvs_library(kvstore_client_restore SOURCES access_rules.cpp keys.cpp moment.cpp wrong_clock.cpp LINK kvstore_client_backup kvstore_wire)
target_include_directories(kvstore_client_restore PUBLIC ${CMAKE_SOURCE_DIR}/client/include)
kvs_optimise_lightly(kvstore_client_restore)
