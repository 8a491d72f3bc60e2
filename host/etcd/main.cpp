#include "host/daemon/daemon.hpp"
#include "host/etcd/command_line.hpp"

int main(int argc, char** argv) {
  return kvstore::host::run_daemon({argv, argv + argc},
                                   {"kvstore-etcd", kvstore::host::etcd::parse_command_line});
}
