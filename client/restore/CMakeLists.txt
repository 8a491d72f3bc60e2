kvs_library(kvstore_client_restore SOURCES keys.cpp moment.cpp LINK kvstore_client_backup kvstore_wire)
target_include_directories(kvstore_client_restore PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/../include)
kvs_optimise_lightly(kvstore_client_restore)
