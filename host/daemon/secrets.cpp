#include "host/daemon/secrets.hpp"

#include <fstream>
#include <tuple>

#include <sys/resource.h>
#include <unistd.h>

#include "base/log.hpp"

namespace kvstore::host {

Result<node::runtime::MasterKeys> load_master_keys(const EncryptionConfig& config,
                                                   KeySources* sources) {
  node::runtime::MasterKeys keys;
  // Environment variables come first, so that they are erased before a command can inherit them.
  for (const bool environment : {true, false}) {
    for (const auto& [name, source, key] :
         {std::tuple{"key", &config.key, &keys.key},
          std::tuple{"old_key", &config.old_key, &keys.old_key},
          std::tuple{"restore_key", &config.restore_key, &keys.restore_key}}) {
      if (source->starts_with("env:") != environment) continue;
      const Result<seal::KeyPtr> loaded = sources->load(*source);
      if (!loaded) {
        return invalid(fmt::format("/encryption/{}: {}", name, loaded.status().message()));
      }
      *key = *loaded;
    }
  }
  return keys;
}

Status reload_master_keys(EncryptionConfig config, KeySources* sources,
                          node::runtime::Server* server) {
  config.restore_key.clear();  // only the first start uses it
  const Result<node::runtime::MasterKeys> keys = load_master_keys(config, sources);
  return keys ? server->update_keyring(*keys) : keys.status();
}

void warn_if_root() {
  if (::geteuid() == 0) {
    KVS_LOG(kWarn, "server",
            "running as root: use an unprivileged user, as kvstore-server.service does");
  }
}

void forbid_core_dumps() {
  // Linux ignores a limit of 0 if core_pattern is a pipe.  A limit of 1 stops both kinds of dumps.
  const rlimit one_byte{1, 1};
  const bool is_limited = ::setrlimit(RLIMIT_CORE, &one_byte) == 0;
  // That fails if the hard limit is 0.  The filter then keeps all memory out of a piped dump.
  const bool is_filtered =
      static_cast<bool>(std::ofstream("/proc/self/coredump_filter") << "0" << std::flush);
  if (!is_limited && !is_filtered) {
    KVS_LOG(kWarn, "server", "cannot turn core dumps off: they may contain keys and data");
  }
}

}  // namespace kvstore::host
