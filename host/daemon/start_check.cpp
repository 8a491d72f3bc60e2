#include "host/daemon/start_check.hpp"

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <utility>

#include <kvstore/sdk/text/host_port.hpp>

#include <fmt/format.h>
#include <unistd.h>

#include "data_dir/damage_mark.hpp"
#include "data_dir/identity_file.hpp"
#include "data_dir/layout.hpp"
#include "kv/types.hpp"
#include "runtime/addresses.hpp"
#include "runtime/conversion/conversion.hpp"
#include "runtime/disk/keyring_file.hpp"
#include "runtime/disk/startup_checks.hpp"
#include "runtime/listen_check.hpp"
#include "runtime/stores/restore_file.hpp"

namespace kvstore::host {
namespace {

// With `makes_folders`, the nearest folder that exists must be writable.
Status check_writable(const char* key, const std::string& file, bool makes_folders) {
  if (file.empty()) return Status();
  std::error_code ignored;
  std::filesystem::path path = std::filesystem::absolute(file, ignored);
  for (bool may_lack = true; ::access(path.c_str(), W_OK) != 0; path = path.parent_path()) {
    if (errno != ENOENT || !std::exchange(may_lack, makes_folders))
      return invalid(
          fmt::format("{}: cannot write to {}: {}", key, path.string(), std::strerror(errno)));
  }
  return Status();
}

// The node may be using the port.
Status check_is_local(const std::string& address) {
  if (address.starts_with(sdk::kUnixPrefix)) return Status();
  const std::string host = node::runtime::host_of(address);
  if (node::runtime::ListenCheck().add(host + ":0").ok()) return Status();
  return invalid(fmt::format("cannot listen on {}: this machine has no such address", address));
}

}  // namespace

Status check_changes(const Config& running, const Config& next) {
  if (next.data_dir != running.data_dir && layout::lacks(next.data_dir, layout::kIdentity))
    return invalid(
        fmt::format("data_dir is now {}, but the data is in {}", next.data_dir, running.data_dir));
  const auto addresses_of = [](const Config& config) {
    std::vector<std::string> addresses{config.bind_address};
    for (const ApiChoice& api : config.apis) addresses.push_back(api.listen);
    std::erase_if(addresses,
                  [](const std::string& one) { return one.starts_with(sdk::kUnixPrefix); });
    return addresses;
  };
  const std::vector<std::string> own = addresses_of(running);
  for (const std::string& address : addresses_of(next)) {
    if (std::ranges::count(own, node::runtime::port_of(address), node::runtime::port_of) != 0)
      continue;
    if (Status s = node::runtime::ListenCheck().add(address); !s.ok()) return s;
  }
  return Status();
}

Status check_machine(const Config& config) {
  if (layout::lacks(config.data_dir, layout::kIdentity)) return Status();
  Status status = check_writable("log_file", config.log_file, /*makes_folders=*/false);
  if (status.ok()) status = check_writable("audit.file", config.audit.file, /*makes_folders=*/true);
  if (status.ok()) status = check_is_local(config.bind_address);
  for (const ApiChoice& api : config.apis) {
    if (status.ok()) status = check_is_local(api.listen);
  }
  return status;
}

Status check_data_dir(const node::runtime::ProcessOptions& options) {
  using namespace node::runtime;
  const std::string& dir = options.replica.data_dir;
  if (std::error_code ignored; std::filesystem::is_regular_file(dir, ignored))
    return invalid(dir + " is not a directory: correct data_dir");
  const Result<std::optional<IdentityFile>> found = read_identity(dir);
  if (!found) return found.status();
  if (!*found) return check_restore_keys(options);
  const IdentityFile& known = **found;
  const Result<DamageMark> mark = read_damage_mark(dir);
  if (!mark) return mark.status();
  const bool repairs = options.replica.node.repairs && mark->successor;
  if (Status s = repairs ? Status() : check_not_damaged(dir); !s.ok()) return s;
  if (Status s = KeyringFile().open(dir, &known, options.master_keys); !s.ok()) return s;
  return check_identity(with_old_plugins(options), options.name, known);
}

std::vector<std::string> upgrade_steps(const std::string& data_dir) {
  const auto found = read_identity(data_dir);
  if (!found || !*found || (*found)->feature_level >= kv::kRevocationLevel) return {};
  std::vector<std::string> steps;
  if ((*found)->sealed) {
    steps.emplace_back(
        "this node is encrypted, so 'backup run' and 'snapshot save' stop without --key-file, and "
        "'mirror run' without an encrypted standby, unless they get --allow-plaintext; 'etcdctl "
        "snapshot save' needs encryption.allow_plaintext");
  }
  if ((*found)->has_hosted) {
    steps.emplace_back(
        "'backup run' and 'snapshot save' cover all keyspaces, and fail for one that refuses them: "
        "give their user access to each, or pass --keyspace default");
  }
  return steps;
}

}  // namespace kvstore::host
