cmake_minimum_required(VERSION 3.25)
project(api_minimal LANGUAGES CXX)
find_package(kvstore 0.1 REQUIRED)
if(POLICY CMP0167) # Boost's headers alone suffice, and only CMake's own module finds them
  cmake_policy(SET CMP0167 OLD)
endif()
find_package(Boost 1.74 REQUIRED)
find_package(nlohmann_json REQUIRED)
find_package(Threads REQUIRED)
kvs_add_plugin(NAME api-minimal SOURCES api_minimal.cpp
  LINK Boost::headers nlohmann_json::nlohmann_json Threads::Threads)

enable_testing()
kvs_check_plugin(api-minimal KIND api ARGS
  --put-command "'${CMAKE_CURRENT_SOURCE_DIR}/client' $HOST $PORT PUT $KEY $VALUE"
  --get-command "'${CMAKE_CURRENT_SOURCE_DIR}/client' $HOST $PORT GET $KEY")
