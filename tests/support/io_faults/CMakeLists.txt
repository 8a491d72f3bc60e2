# The LD_PRELOAD library and the class that controls it.
add_library(kvs_io_faults_preload MODULE preload.c)
target_link_libraries(kvs_io_faults_preload PRIVATE ${CMAKE_DL_LIBS})
# Not instrumented, because it is loaded before the sanitizer runtime.
target_compile_options(kvs_io_faults_preload PRIVATE -fno-sanitize=all)
target_link_options(kvs_io_faults_preload PRIVATE -fno-sanitize=all)
set_target_properties(kvs_io_faults_preload PROPERTIES PREFIX "" OUTPUT_NAME io-faults)
kvs_warnings(kvs_io_faults_preload)

add_library(kvs_io_faults STATIC io_faults.cpp)
target_include_directories(kvs_io_faults PUBLIC ${CMAKE_SOURCE_DIR}/tests)
target_compile_definitions(kvs_io_faults PRIVATE
  KVS_IO_FAULTS_LIBRARY="$<TARGET_FILE:kvs_io_faults_preload>")
add_dependencies(kvs_io_faults kvs_io_faults_preload)
kvs_warnings(kvs_io_faults)
kvs_precompile(kvs_io_faults std)
