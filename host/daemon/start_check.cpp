#include "host/daemon/start_check.hpp"

#include "runtime/conversion/conversion.hpp"
#include "runtime/data_dir/damage_mark.hpp"
#include "runtime/data_dir/identity_file.hpp"
#include "runtime/data_dir/keyring_file.hpp"
#include "runtime/data_dir/startup_checks.hpp"

namespace kvstore::host {

Status check_data_dir(const node::runtime::ProcessOptions& options) {
  using namespace node::runtime;
  const std::string& dir = options.data_dir;
  const Result<std::optional<IdentityFile>> found = read_identity(dir);
  if (!found || !*found) return found.status();
  const IdentityFile& known = **found;
  const Result<bool> salvages = is_salvage_requested(dir);
  if (!salvages) return salvages.status();
  const bool repairs = options.repairs && is_repair_requested(dir);
  if (Status s = repairs ? Status() : check_not_damaged(dir, *salvages); !s.ok()) return s;
  if (Status s = KeyringFile().open(dir, &known, options.master_keys); !s.ok()) return s;
  return check_identity(with_old_plugins(options), options.name, known);
}

}  // namespace kvstore::host
