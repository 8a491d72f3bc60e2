#include <string>
#include <vector>

#include "host/daemon/daemon.hpp"

// Tells jemalloc to release unused memory from background threads, even while the node is idle.
extern "C" {
extern const char* malloc_conf;
const char* malloc_conf = "background_thread:true";
}

int main(int argc, char** argv) {
  return kvstore::host::run_daemon(std::vector<std::string>(argv, argv + argc));
}
