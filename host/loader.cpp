#include "host/loader.hpp"

#define BOOST_DLL_USE_STD_FS
#include <algorithm>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <system_error>

#include <boost/dll/shared_library.hpp>
#include <elf.h>
#include <unistd.h>

#include "base/assert.hpp"
#include "base/log.hpp"
#include "host/config.hpp"
#include "host/manifest_check.hpp"
#include "host/services.hpp"
#include "plugin/status.hpp"

namespace kvstore::host {
namespace {

namespace fs = std::filesystem;
using boost::dll::shared_library;

std::string stem_of(const fs::path& path) {
  return path.extension() == ".so" ? path.stem().string() : path.filename().string();
}

// Keeps a shared object mapped until the process exits.  Thread-local destructors and atexit
// handlers registered by a plugin's libraries may run after main().
void keep_mapped(shared_library library) {
  static auto* const kept = new std::vector<shared_library>;
  kept->push_back(std::move(library));
}

// Returns the dlerror() text in Boost's message, without the path, which the caller's message
// already contains.
std::string reason(std::string text, const std::string& path) {
  constexpr std::string_view kBefore = "dlerror system message: ";
  if (const size_t at = text.find(kBefore); at != text.npos) {
    text = text.substr(0, text.rfind(')')).substr(at + kBefore.size());
  }
  for (size_t at; (at = text.find(path + ": ")) != text.npos;) text.erase(at, path.size() + 2);
  std::replace(text.begin(), text.end(), '\n', ' ');
  return text;
}

// dlopen() maps a truncated file, and the process then dies of SIGBUS.
Status check_complete(const fs::path& path) {
  std::ifstream file(path, std::ios::binary);
  Elf64_Ehdr header{};
  file.read(reinterpret_cast<char*>(&header), sizeof header);
  if (std::memcmp(header.e_ident, ELFMAG, SELFMAG) != 0) {
    return plugin_error(Code::kInvalid, path, "is not a shared object; specify the .so file");
  }
  if (header.e_ident[EI_CLASS] != ELFCLASS64) return Status();  // dlopen() explains the mismatch
  // The section headers are the last part of the file.
  const uint64_t expected = header.e_shoff + uint64_t{header.e_shnum} * header.e_shentsize;
  std::error_code error;
  if (file && fs::file_size(path, error) >= expected) return Status();
  return plugin_error(Code::kInvalid, path, "is truncated; copy or build it again");
}

Status check_file(const fs::path& path, const std::string& remedy) {
  std::error_code error;
  fs::file_status status = fs::status(path, error);
  if (status.type() == fs::file_type::not_found) {
    return plugin_error(Code::kNotFound, path, "no such file; " + remedy);
  }
  if (error) return plugin_error(Code::kIo, path, "cannot be accessed: " + error.message());
  if (!fs::is_regular_file(status)) {
    return plugin_error(Code::kInvalid, path, "is not a regular file; specify the .so file");
  }
  if (access(path.c_str(), R_OK) != 0) {
    return plugin_error(Code::kInvalid, path,
                        "is not readable by this user; change its permissions");
  }
  return check_complete(path);
}

// Opens the shared object and returns its validated manifest.
Result<const kvs_plugin_manifest*> open_object(const std::string& path) {
  shared_library library;
  std::error_code error;
  try {
    library.load(path, boost::dll::load_mode::rtld_now | boost::dll::load_mode::rtld_local);
  } catch (const std::system_error& e) {
    return plugin_error(Code::kInvalid, path,
                        "cannot be loaded: " + reason(e.what(), path) +
                            "; rebuild it on this machine, or install its dependencies");
  }
  if (!library.has(KVS_PLUGIN_ENTRY_NAME)) {
    keep_mapped(std::move(library));
    return plugin_error(
        Code::kInvalid, path,
        "it does not export " KVS_PLUGIN_ENTRY_NAME
        "; it is not a kvstore plugin, or its entry point is hidden (use KVS_PLUGIN_ENTRY)");
  }
  auto entry = reinterpret_cast<kvs_plugin_entry_fn>(
      &library.get<const kvs_plugin_manifest*()>(KVS_PLUGIN_ENTRY_NAME));
  keep_mapped(std::move(library));
  const kvs_plugin_manifest* manifest = entry();
  if (Status status = check_manifest(path, manifest); !status.ok()) return status;
  return manifest;
}

PluginInfo describe(const fs::path& path, const kvs_plugin_manifest& m) {
  PluginInfo info;
  info.name = stem_of(path);
  info.path = path;
  info.id = m.id;
  info.version = m.version;
  info.summary = m.summary;
  info.build = m.build;
  if (m.config_schema != nullptr) info.config_schema = m.config_schema;
  info.abi_major = m.abi_major;
  info.abi_minor = m.abi_minor;
  for (uint32_t i = 0; i < m.interface_count; ++i) {
    const kvs_interface_ref& one = m.interfaces[i];
    info.interfaces.push_back({one.id, one.minor});
  }
  return info;
}

}  // namespace

struct Loader::Plugin {
  PluginInfo info;
  const kvs_plugin_manifest* manifest = nullptr;
};

std::string PluginInfo::to_string() const {
  std::string text = name + " id=" + id + " version=" + version + " build=\"" + build +
                     "\" abi=" + std::to_string(abi_major) + '.' + std::to_string(abi_minor) +
                     " interfaces=";
  for (size_t i = 0; i < interfaces.size(); ++i) {
    if (i > 0) text += ',';
    text += interfaces[i].id + '.' + std::to_string(interfaces[i].minor);
  }
  return text + " path=" + path;
}

Loader::Loader(std::string plugin_dir, Services* services)
    : plugin_dir_(std::move(plugin_dir)), services_(services) {
  KVS_ASSERT(services_ != nullptr);
}

Loader::~Loader() {
  unload_all();
}

std::vector<std::string> Loader::available() const {
  std::vector<std::string> names;
  std::error_code error;
  for (fs::directory_iterator it(plugin_dir_, error), end; !error && it != end;
       it.increment(error)) {
    if (it->path().extension() == ".so") names.push_back(it->path().stem());
  }
  std::sort(names.begin(), names.end());
  return names;
}

Result<Loader::Plugin*> Loader::load(const std::string& name) {
  const bool by_path = name.find('/') != name.npos;
  fs::path path = by_path ? fs::path(name) : fs::path(plugin_dir_) / (name + ".so");
  std::error_code error;
  path = fs::absolute(path, error);
  if (fs::path real = fs::weakly_canonical(path, error); !error) path = real;
  std::string remedy = "correct the path";
  if (!by_path && name.ends_with(".so")) {
    remedy = "omit .so from the name, or write a path such as ./" + name;
  } else if (!by_path) {
    std::string all;
    for (const std::string& one : available()) all += (all.empty() ? "" : ", ") + one;
    remedy = (all.empty() ? "that directory has no plugins" : "that directory has " + all) +
             "; correct the name, or set plugin_dir";
  }
  if (Status status = check_file(path, remedy); !status.ok()) return status;
  for (const auto& plugin : plugins_) {
    if (plugin->info.path == path) return plugin.get();
  }

  Result<const kvs_plugin_manifest*> manifest = open_object(path);
  if (!manifest) return manifest.status();
  auto plugin = std::make_unique<Plugin>();
  plugin->manifest = *manifest;
  plugin->info = describe(path, **manifest);
  plugin::CallError load_error;
  const kvs_host* host = services_->make(plugin->info.name);
  kvs_status status = plugin->manifest->load(host, load_error.raw());
  if (status != KVS_OK) {
    return plugin_error(plugin::to_code(status), path,
                        load_error.status(status, "load failed").message());
  }
  KVS_LOG(kInfo, "loader", "loaded plugin {}", plugin->info.to_string());
  plugins_.push_back(std::move(plugin));
  return plugins_.back().get();
}

Result<const void*> Loader::interface(const std::string& name, const char* id,
                                      const std::string& options_json, const std::string& where) {
  Result<Plugin*> loaded = load(name);
  if (!loaded) return loaded.status();
  const Plugin& plugin = **loaded;
  if (Status status = check_interface(plugin.info.path, *plugin.manifest, id); !status.ok())
    return status;
  if (plugin.manifest->config_schema != nullptr) {
    Status valid = validate_options(plugin.manifest->config_schema, options_json, where);
    if (valid.code() == Code::kInternal) {
      return plugin_error(
          Code::kInvalid, plugin.info.path,
          "its config_schema is unusable (" + valid.message() + "); correct it and rebuild");
    }
    if (!valid.ok()) {
      return Status(valid.code(), valid.message() + " (option of plugin " + plugin.info.path + ")");
    }
  }
  const void* table = plugin.manifest->get_interface(id);
  if (Status status = check_table(plugin.info.path, id, table); !status.ok()) return status;
  return table;
}

namespace {

template <typename Table>
Result<const Table*> typed(Result<const void*> found) {
  if (!found) return found.status();
  return static_cast<const Table*>(*found);
}

}  // namespace

Result<const kvs_log_api*> Loader::log(const std::string& plugin, const std::string& options_json,
                                       const std::string& where) {
  return typed<kvs_log_api>(interface(plugin, KVS_LOG_ID, options_json, where));
}

Result<const kvs_state_api*> Loader::state(const std::string& plugin,
                                           const std::string& options_json,
                                           const std::string& where) {
  return typed<kvs_state_api>(interface(plugin, KVS_STATE_ID, options_json, where));
}

Result<const kvs_transport_api*> Loader::transport(const std::string& plugin,
                                                   const std::string& options_json,
                                                   const std::string& where) {
  return typed<kvs_transport_api>(interface(plugin, KVS_TRANSPORT_ID, options_json, where));
}

Result<const kvs_api_api*> Loader::api(const std::string& plugin, const std::string& options_json,
                                       const std::string& where) {
  return typed<kvs_api_api>(interface(plugin, KVS_API_ID, options_json, where));
}

Result<PluginInfo> Loader::inspect(const std::string& plugin) {
  Result<Plugin*> loaded = load(plugin);
  if (!loaded) return loaded.status();
  return (*loaded)->info;
}

std::vector<PluginInfo> Loader::loaded() const {
  std::vector<PluginInfo> all;
  for (const auto& plugin : plugins_) all.push_back(plugin->info);
  return all;
}

void Loader::unload_all() {
  for (auto it = plugins_.rbegin(); it != plugins_.rend(); ++it) (*it)->manifest->unload();
  plugins_.clear();
}

}  // namespace kvstore::host
