// Capability probes for the test machine, and support for skipping tests.
#pragma once

#include <optional>
#include <string>

namespace kvstore::test {

// Returns why a packet network is unavailable, or nullopt if it is available.
std::optional<std::string> no_packet_network();
// Returns why a loop disk is unavailable, or nullopt if it is available.
std::optional<std::string> no_loop_disk();
// Fails the case unless the program is on the PATH.
void require_program(const std::string& name);

// Prints why the running case cannot run on this machine.  The program ends with exit code 77,
// which CTest shows as skipped, unless a case failed.
void note_skipped(const std::string& reason);

}  // namespace kvstore::test

// Skips the case if the machine lacks a capability. Use it at the start of a case.
#define KVS_NEEDS(probe)                             \
  if (const auto kvs_reason = (probe); kvs_reason) { \
    ::kvstore::test::note_skipped(*kvs_reason);      \
    return;                                          \
  }
