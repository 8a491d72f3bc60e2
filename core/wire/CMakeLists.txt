kvs_library(kvstore_wire
  SOURCES frame.cpp handshake.cpp peer_codec.cpp raft_codec.cpp replay_file.cpp replica_frame.cpp snapshot_file.cpp snapshot_header.cpp snapshot_reader.cpp snapshot_writer.cpp
  LINK kvstore_base kvstore_raft kvstore_kv kvstore_migration)
