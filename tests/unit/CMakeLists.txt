foreach(layer base raft wire kv rules runtime plugin host client sdk net http history disk)
  add_subdirectory(${layer})
endforeach()
