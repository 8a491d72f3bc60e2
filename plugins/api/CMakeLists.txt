find_path(XXHASH_INCLUDE_DIR xxhash.h REQUIRED)

# Linked into api-http and api-grpc.
add_library(kvstore_api STATIC batch.cpp batch_plan.cpp call.cpp context.cpp default_read.cpp
  engine.cpp error.cpp idempotent_request.cpp request_digest.cpp scheduler.cpp writes.cpp)
target_link_libraries(kvstore_api PUBLIC kvstore_net)
set_target_properties(kvstore_api PROPERTIES
  CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
target_compile_options(kvstore_api PRIVATE $<$<CXX_COMPILER_ID:GNU>:-fno-gnu-unique> -fno-semantic-interposition)
kvs_warnings(kvstore_api)
kvs_precompile(kvstore_api json)
# clang 14 cannot compile a coroutine with this check of UBSan.
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 15)
  target_compile_options(kvstore_api PUBLIC -fno-sanitize=function)
endif()
