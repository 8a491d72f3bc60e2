cmake_minimum_required(VERSION 3.25)
project(api_redis LANGUAGES CXX)
find_package(kvstore 0.1 REQUIRED)
if(POLICY CMP0167) # Boost's headers alone suffice, and only CMake's own module finds them
  cmake_policy(SET CMP0167 OLD)
endif()
find_package(Boost 1.74 REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(Threads REQUIRED)
kvs_add_plugin(NAME api-redis SOURCES server.cpp session.cpp
  LINK Boost::headers nlohmann_json::nlohmann_json Threads::Threads)
target_compile_options(api-redis PRIVATE -Wno-missing-field-initializers) # omitted members are zero

enable_testing()
kvs_check_plugin(api-redis KIND api NO_SKIPS ARGS --strict
  --put-command [[redis-cli -e -h $HOST -p $PORT set $KEY $VALUE]]
  --get-command [[redis-cli -e -h $HOST -p $PORT get $KEY]]
  --watch-command [[redis-cli -e -h $HOST -p $PORT subscribe $KEY]])
