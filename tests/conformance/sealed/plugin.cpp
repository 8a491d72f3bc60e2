// A plugin that puts the encrypting proxies in front of the storage plugin KVS_WRAPPED.
#include "conformance/sabotaged/wrapper.hpp"
#include "plugin/sealed.hpp"
#include "plugin/state_features.hpp"

namespace kvstore::sealed_plugin {
namespace {

// The key is fixed, because some cases reopen the data in another process.
const seal::Keyring& keyring() {
  static seal::Keyring keys;
  if (keys.size() == 0) keys.add(std::make_shared<const seal::Key>(std::string(32, 'k')));
  return keys;
}

template <typename Table>
const void* sealed_table(const void* found) {
  static const auto* const inner = static_cast<const Table*>(found);
  static const Table table = [] {
    Table copy = *plugin::sealed_proxy(inner);
    copy.format = inner->format;
    if constexpr (requires { copy.next_format; }) {
      copy.next_format = plugin::next_format(inner);
      if (copy.next_format == 0) copy.upgrade = nullptr;
    }
    copy.open = [](const kvs_host* host, const kvs_storage_options* raw, auto** out,
                   kvs_error* err) noexcept {
      const plugin::SealedOptions<Table> options{*raw, inner, &keyring()};
      return plugin::sealed_proxy(inner)->open(host, &options.raw, out, err);
    };
    return copy;
  }();
  return &table;
}

const void* get_interface(const char* id) noexcept {
  const void* found = sabotage::wrapped().get_interface(id);
  if (found == nullptr) return nullptr;
  return std::string_view(id) == KVS_LOG_ID ? sealed_table<kvs_log_api>(found)
                                            : sealed_table<kvs_state_api>(found);
}

}  // namespace
}  // namespace kvstore::sealed_plugin

extern "C" KVS_EXPORT const kvs_plugin_manifest* kvs_plugin_entry(void) noexcept {
  static kvs_plugin_manifest manifest = kvstore::sabotage::wrapped();
  manifest.get_interface = kvstore::sealed_plugin::get_interface;
  return &manifest;
}
