kvs_check_library(check_drivers
  SOURCES instance.cpp disk_usage.cpp log_model.cpp log_driver.cpp state_model.cpp state_driver.cpp)
kvs_check_library(check_disk_model SOURCES interpose.cpp disk/trace.cpp disk/recorder.cpp disk/replay.cpp)
kvs_check_library(check_disk SOURCES scripts.cpp history.cpp power_cut.cpp durability_cases.cpp crash_cases.cpp
  value_cases.cpp)
kvs_check_library(check_log_cases SOURCES log_cases.cpp log_edge_cases.cpp)
kvs_check_library(check_state_cases SOURCES state_cases.cpp key_cases.cpp iterator_cases.cpp restore_cases.cpp)
kvs_check_library(check_storage_cases
  SOURCES cases.cpp open_cases.cpp instance_cases.cpp concurrency_cases.cpp random_cases.cpp perf_cases.cpp
  LINK nlohmann_json::nlohmann_json)
kvs_check_library(check_fault_cases SOURCES fault_cases.cpp full_disk_cases.cpp damage_cases.cpp space_cases.cpp)
