# Plugins that exist for tests only, built with the public SDK alone: one folder each.
set(KVS_PLUGIN_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests/plugins)
file(GLOB plugin_dirs LIST_DIRECTORIES true ${CMAKE_CURRENT_SOURCE_DIR}/*)
foreach(dir ${plugin_dirs})
  if(EXISTS ${dir}/CMakeLists.txt)
    add_subdirectory(${dir})
  endif()
endforeach()

# The two templates, which many tests use.
foreach(template storage-memory transport-loopback)
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/examples/${template}/*.cpp)
  kvs_add_plugin(NAME ${template} SOURCES ${sources})
  kvs_warnings(${template})
endforeach()
