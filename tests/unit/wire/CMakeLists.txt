kvs_test(wire_test LABEL unit
  SOURCES handshake_test.cpp peer_codec_test.cpp raft_codec_test.cpp snapshot_file_test.cpp snapshot_test.cpp
  LINK kvstore_wire)
