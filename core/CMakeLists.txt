add_library(kvstore_abi INTERFACE)
add_library(kvstore::abi ALIAS kvstore_abi)
target_include_directories(kvstore_abi INTERFACE
  $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/abi/include> $<INSTALL_INTERFACE:include>)

add_library(kvstore_sdk INTERFACE)
add_library(kvstore::sdk ALIAS kvstore_sdk)
target_include_directories(kvstore_sdk INTERFACE
  $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/sdk/include> $<INSTALL_INTERFACE:include>)
target_compile_features(kvstore_sdk INTERFACE cxx_std_20)
target_link_libraries(kvstore_sdk INTERFACE kvstore_abi)

foreach(layer base seal raft kv migration wire data_dir plugin node controller runtime)
  add_subdirectory(${layer})
endforeach()
