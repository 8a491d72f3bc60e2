#include "plugin/contract.hpp"

#include <cstring>

#include "plugin/status.hpp"

namespace kvstore::plugin {

Contract::Contract(const kvs_host* host, const std::string& plugin, const char* interface)
    : host_(host),
      prefix_(plugin + ' ' + interface + '.'),
      bugs_(host_metrics(host), KVS_METRIC_COUNTER, "kvstore_plugin_bugs_total",
            "Violations of the ABI contract by a plugin.", plugin_labels(plugin, interface)) {}

kvs_status Contract::plugin_bug(kvs_error* err, const char* call, const std::string& what) const {
  const std::string line = prefix_ + call + ": " + what;
  host_->log(host_, KVS_LEVEL_PLUGIN_BUG, __FILE__, __LINE__, line.data(), line.size());
  bugs_.add(1);
  return fill_error(err, Status(Code::kInternal, "broken plugin: " + line));
}

kvs_status Contract::check_status(const char* call, kvs_status status, kvs_error* err) const {
  if (!known_status(status)) {
    return plugin_bug(err, call,
                      "returned status " + std::to_string(status) + ", which is not in the ABI");
  }
  if (err == nullptr) return status;
  if (err->struct_size != sizeof *err) {
    return plugin_bug(nullptr, call, "changed struct_size of the caller's error");
  }
  if (std::memchr(err->message, '\0', sizeof err->message) == nullptr) {
    return plugin_bug(nullptr, call, "left an error message without its terminating NUL");
  }
  return status;
}

kvs_status Contract::check_handle(const char* call, kvs_status status, const void* handle,
                                  kvs_error* err) const {
  if (status != KVS_OK || handle != nullptr) return status;
  return plugin_bug(err, call, "succeeded without a handle");
}

bool known_status(kvs_status status) {
  return code_name(static_cast<Code>(status)) != "unknown";
}

bool poisons(kvs_status status) {
  return status <= KVS_E_NO_MEMORY && known_status(status);
}

std::string log_state_violation(const kvs_log_state& s) {
  // An older plugin may report the size that it knows.
  if (!KVS_COVERS(&s, last) || s.struct_size > sizeof s)
    return "changed struct_size of the caller's state";
  if (s.last.index < s.base.index || s.last.term < s.base.term) {
    return "last " + id_text(s.last) + " lies before base " + id_text(s.base);
  }
  if (s.last.index == s.base.index && s.last.term != s.base.term) {
    return "the log is empty but last " + id_text(s.last) + " is not base " + id_text(s.base);
  }
  return "";
}

std::string id_text(const kvs_log_id& id) {
  return '(' + std::to_string(id.term) + ", " + std::to_string(id.index) + ')';
}

}  // namespace kvstore::plugin
