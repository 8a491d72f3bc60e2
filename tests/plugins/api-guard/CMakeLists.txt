kvs_add_plugin(NAME api-guard SOURCES api_guard.cpp LINK nlohmann_json::nlohmann_json ${CMAKE_DL_LIBS})
kvs_warnings(api-guard)
