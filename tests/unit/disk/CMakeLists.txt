kvs_test(disk_model_test LABEL unit SOURCES disk_model_test.cpp LINK check_disk_model ${CMAKE_DL_LIBS})
target_include_directories(disk_model_test PRIVATE ${CMAKE_SOURCE_DIR}/plugin-check)
