foreach(layer base seal raft wire kv mirror rules namespaces runtime audit plugin host tls client sdk net api http history disk)
  add_subdirectory(${layer})
endforeach()
