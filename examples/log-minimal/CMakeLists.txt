cmake_minimum_required(VERSION 3.25)
project(log-minimal LANGUAGES C)

find_package(kvstore 0.1 REQUIRED)
find_package(Threads REQUIRED)

kvs_add_plugin(NAME log-minimal SOURCES log_minimal.c LINK Threads::Threads)

enable_testing()
kvs_check_plugin(log-minimal KIND log ARGS --seed 1)
