# The program of each release, with today's headers.  ../interface_test.py runs them.
foreach(release 790e437 13035e6c ca00b476)
  add_executable(client_of_${release} ${release}.cpp)
  target_link_libraries(client_of_${release} PRIVATE kvstore_client)
  kvs_warnings(client_of_${release})
endforeach()
