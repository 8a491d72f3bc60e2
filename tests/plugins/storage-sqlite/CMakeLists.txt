# Cases specific to storage-sqlite.  tests/checked_plugins.cmake registers them.
kvs_check_program(storage-sqlite-check SOURCES space_cases.cpp PARTS check_drivers)
