#include "host/daemon/start_check.hpp"

#include <filesystem>

#include "data_dir/damage_mark.hpp"
#include "data_dir/identity_file.hpp"
#include "kv/types.hpp"
#include "runtime/conversion/conversion.hpp"
#include "runtime/disk/keyring_file.hpp"
#include "runtime/disk/startup_checks.hpp"
#include "runtime/stores/restore_file.hpp"

namespace kvstore::host {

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
