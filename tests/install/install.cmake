# cmake -DBUILD=<build directory> -DPREFIX=<directory> -P install.cmake
include(${CMAKE_CURRENT_LIST_DIR}/run.cmake)

file(REMOVE_RECURSE ${PREFIX} ${PREFIX}-original)
run(${CMAKE_COMMAND} --install ${BUILD} --prefix ${PREFIX}-original)
# Move the installed tree, to check that nothing refers to the install location.
file(RENAME ${PREFIX}-original ${PREFIX})
