// Cases about a plugin of any kind: its manifest, options, errors, struct sizes and resources.
// Method: read the manifest and the file, and open instances in unusual but valid ways.
#include "abi/abi_cases.hpp"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <map>
#include <sstream>
#include <thread>

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include <dlfcn.h>
#include <elf.h>

#include "kit/guarded.hpp"

namespace kvstore::check {
namespace {

std::map<uint32_t, UseOnce> use_once_by_kind;

Trial ordinary(const Context& c) {
  return {test_host(), c.config, nullptr, nullptr};
}

void expect_usable(Context& c, Trial trial) {
  kvs_error err = sdk::make_error();
  trial.err = &err;
  const kvs_status status = use_once_by_kind.at(c.kind)(c, trial);
  expect_ok("open", status, message_of(err));
}

// ---- the file and the manifest

template <typename T>
T read_at(std::ifstream& file, uint64_t offset) {
  T value{};
  file.seekg(static_cast<std::streamoff>(offset))
      .read(reinterpret_cast<char*>(&value), sizeof value);
  if (!file) skip("the file has no readable ELF section table");
  return value;
}

std::vector<std::string> exported_symbols(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  const auto header = read_at<Elf64_Ehdr>(file, 0);
  const auto section = [&](uint64_t i) {
    return read_at<Elf64_Shdr>(file, header.e_shoff + i * sizeof(Elf64_Shdr));
  };
  std::vector<std::string> names;
  for (uint64_t i = 0; i < header.e_shnum; ++i) {
    const Elf64_Shdr symbols = section(i);
    if (symbols.sh_type != SHT_DYNSYM) continue;
    const uint64_t strings = section(symbols.sh_link).sh_offset;
    for (uint64_t at = 0; at < symbols.sh_size; at += sizeof(Elf64_Sym)) {
      const auto symbol = read_at<Elf64_Sym>(file, symbols.sh_offset + at);
      if (symbol.st_shndx == SHN_UNDEF || symbol.st_shndx == SHN_ABS) continue;
      if (ELF64_ST_BIND(symbol.st_info) == STB_LOCAL) continue;
      file.seekg(static_cast<std::streamoff>(strings + symbol.st_name));
      std::getline(file, names.emplace_back(), '\0');
    }
  }
  return names;
}

void one_exported_symbol(Context& c) {
  std::vector<std::string> others = exported_symbols(c.plugin.path);
  if (others.empty()) skip("the file has no readable ELF section table");
  // Some linkers export the last five from every shared object.
  for (const char* name :
       {KVS_PLUGIN_ENTRY_NAME, "_init", "_fini", "_edata", "_end", "__bss_start"})
    std::erase(others, name);
  KIT_REQUIRE(others.empty(), "the file exports " + show(others.size()) +
                                  " more symbols, such as " + others[0] +
                                  "; build it with kvs_add_plugin() or a linker version script");
}

void manifest_fields(Context& c) {
  const kvs_plugin_manifest& m = *c.plugin.manifest;
  unsigned part = 0;
  KIT_REQUIRE(std::sscanf(m.version, "%u.%u.%u", &part, &part, &part) == 3,
              "the manifest's version is " + show(m.version) + ", expected major.minor.patch");
  KIT_REQUIRE(std::strchr(m.summary, '\n') == nullptr,
              "the manifest's summary has a line break, expected one line");
  for (uint32_t i = 0; i < m.interface_count; ++i) {
    const kvs_interface_ref& one = m.interfaces[i];
    KIT_REQUIRE(one.min_minor <= one.minor, std::string(one.id) + " has min_minor " +
                                                show(one.min_minor) + ", above its minor " +
                                                show(one.minor));
  }
  void* const library = ::dlopen(c.plugin.path.c_str(), RTLD_NOW | RTLD_NOLOAD);
  const auto entry = reinterpret_cast<kvs_plugin_entry_fn>(::dlsym(library, KVS_PLUGIN_ENTRY_NAME));
  KIT_REQUIRE(entry() == &m, "a second call of kvs_plugin_entry returned another manifest");
}

void unknown_interface_is_null(Context& c) {
  const kvs_plugin_manifest& m = *c.plugin.manifest;
  std::vector<std::string> ids = {"",           "kvstore",        KVS_LOG_ID,
                                  KVS_STATE_ID, KVS_TRANSPORT_ID, KVS_API_ID};
  for (uint32_t i = 0; i < m.interface_count; ++i) {
    const std::string id = m.interfaces[i].id;
    ids.insert(ids.end(), {id + "0", id + " ", id.substr(0, id.size() - 1), "x" + id,
                           id.substr(0, id.find('/')), id.substr(0, id.find('/')) + "/99"});
  }
  for (uint32_t i = 0; i < m.interface_count; ++i) std::erase(ids, m.interfaces[i].id);
  for (const std::string& id : ids) {
    KIT_REQUIRE(m.get_interface(id.c_str()) == nullptr,
                "get_interface(" + show(id) + ") returned a table, expected NULL");
  }
}

// The loader has checked the table under test.  This covers the others too.
void tables_are_complete(Context& c) {
  // The mandatory functions of each table lie between these offsets.
  const std::map<std::string, std::pair<size_t, size_t>> known = {
      {KVS_LOG_ID, {offsetof(kvs_log_api, open), KVS_LOG_API_SIZE_1_0}},
      {KVS_STATE_ID, {offsetof(kvs_state_api, open), KVS_STATE_API_SIZE_1_0}},
      {KVS_TRANSPORT_ID, {offsetof(kvs_transport_api, open), KVS_TRANSPORT_API_SIZE_1_0}},
      {KVS_API_ID, {offsetof(kvs_api_api, open), KVS_API_API_SIZE_1_0}}};
  const kvs_plugin_manifest& m = *c.plugin.manifest;
  for (uint32_t i = 0; i < m.interface_count; ++i) {
    const std::string id = m.interfaces[i].id;
    const Step step("get_interface(" + show(id) + ")");
    const auto* table = static_cast<const char*>(m.get_interface(id.c_str()));
    KIT_REQUIRE(table != nullptr, "returned NULL, but the manifest lists this interface");
    KIT_REQUIRE(table == m.get_interface(id.c_str()), "a second call returned another table");
    if (!known.contains(id)) continue;
    const auto [first, end] = known.at(id);
    uint32_t size = 0;
    std::memcpy(&size, table, sizeof size);
    KIT_REQUIRE(size >= end, "struct_size is " + show(size) + ", expected the size of the table");
    for (size_t at = first; at < end; at += sizeof(void*)) {
      const void* function = nullptr;
      std::memcpy(&function, table + at, sizeof function);
      KIT_REQUIRE(function != nullptr, "function number " + show((at - first) / sizeof(void*) + 1) +
                                           " of the table is NULL");
    }
  }
}

// ---- options and errors

// Returns the options of the run with one more member.
std::string with_option(const Context& c, const std::string& name) {
  return "{\"" + name + "\":1" + (c.config == "{}" ? "}" : "," + c.config.substr(1));
}

void unknown_option_rejected(Context& c) {
  Trial trial = ordinary(c);
  trial.config = with_option(c, "no_such_option");
  if (!c.schema_refusal(trial.config).empty()) return;
  const Step step("with the option \"no_such_option\", which no config_schema refuses");
  kvs_error err = sdk::make_error();
  trial.err = &err;
  const kvs_status status = use_once_by_kind.at(c.kind)(c, trial);
  expect_status("open", status, KVS_E_INVALID, message_of(err));
  KIT_REQUIRE(message_of(err).find("no_such_option") != std::string::npos,
              "the message of open does not name the option: " + message_of(err));
}

// Opens with and without a kvs_error.  If open fails, checks what it wrote.
void expect_valid_errors(Context& c, Trial trial) {
  const Guarded<kvs_error> err(sdk::make_error());
  const kvs_status without_error = use_once_by_kind.at(c.kind)(c, trial);
  trial.err = err.get();
  const kvs_status status = use_once_by_kind.at(c.kind)(c, trial);
  expect_status("the call with a NULL kvs_error", without_error, status);
  if (status != KVS_OK) expect_valid_error(*err.get(), status);
  KIT_REQUIRE(sdk::is_utf8(message_of(*err.get())),
              "the message is not UTF-8: " + show(message_of(*err.get())));
}

// The name is too long for a message.  As in the server, open gets only what the schema accepts.
void error_with_long_option(Context& c, std::string name) {
  const Step step("open with an unknown option whose name has 1000 bytes");
  for (int i = 0; i < 500; ++i) name += "\u00e9";
  Trial trial = ordinary(c);
  trial.config = with_option(c, name);
  if (c.schema_refusal(trial.config).empty()) expect_valid_errors(c, trial);
}

void error_buffer(Context& c) {
  allow_host_bug();
  error_with_long_option(c, "");
  error_with_long_option(c, "x");  // moves the cut by one byte
  const Step step("open with an unknown flag");
  std::vector<uint32_t> words;
  Trial trial = ordinary(c);
  trial.relocate = [&](const void* options, size_t bytes) -> const void* {
    words.resize(bytes / sizeof(uint32_t));
    std::memcpy(words.data(), options, bytes);
    words[1] |= 1u << 31;  // in the options of every kind, `flags` follows struct_size
    return words.data();
  };
  expect_valid_errors(c, trial);
}

void error_untouched_on_success(Context& c) {
  const kvs_error empty = sdk::make_error();
  kvs_error err = empty;
  Trial trial = ordinary(c);
  trial.err = &err;
  const kvs_status status = use_once_by_kind.at(c.kind)(c, trial);
  expect_ok("open", status, message_of(err));
  KIT_REQUIRE(std::memcmp(&err, &empty, sizeof err) == 0,
              "open returned OK but wrote to its kvs_error: " + show(message_of(err)));
}

// ---- sizes of structs

// Passes the host table and the options with `extra` zero bytes at their ends, which is how a later
// host passes members that it does not use.  Without them, the host table is that of ABI 1.0.
// Inaccessible memory follows.
void use_with_extra_bytes(Context& c, uint32_t extra) {
  std::vector<std::unique_ptr<GuardedBytes>> kept;
  const auto relocate = [&](const void* original, size_t bytes) -> const void* {
    const auto size = static_cast<uint32_t>(bytes + extra);
    void* const copy = kept.emplace_back(std::make_unique<GuardedBytes>(size))->get();
    std::memcpy(copy, original, bytes);
    std::memcpy(copy, &size, sizeof size);
    return copy;
  };
  Trial trial = ordinary(c);
  const size_t host_bytes = extra == 0 ? KVS_HOST_SIZE_1_0 : sizeof(kvs_host);
  trial.host = static_cast<const kvs_host*>(relocate(test_host(), host_bytes));
  trial.relocate = relocate;
  expect_usable(c, trial);
  c.unload();  // a host table is valid until then
}

// ---- resources

// Fails if the process has more threads or descriptors than `before`.
void expect_released(const Resources& before, const char* call, bool threads, bool descriptors) {
  Resources now = Resources::now();
  // The kernel lists a thread for a moment after it was joined.
  for (int i = 0; threads && now.threads > before.threads && i < 200 * kSanitizerOverhead; ++i) {
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
    now = Resources::now();
  }
  KIT_REQUIRE(!threads || now.threads <= before.threads, "threads still running after " +
                                                             std::string(call) + ": " +
                                                             show(now.threads - before.threads));
  if (!descriptors || now.descriptors.size() <= before.descriptors.size()) return;
  std::string left;
  for (const std::string& fd : now.descriptors) {
    if (!before.descriptors.contains(fd)) left += (left.empty() ? "" : ", ") + fd;
  }
  fail("file descriptors still open after " + std::string(call) + ": " + left);
}

void nothing_left_after_close(Context& c, bool threads) {
  expect_usable(c, ordinary(c));  // resources of the whole plugin may be created on first use
  std::this_thread::sleep_for(std::chrono::milliseconds(20));
  const Resources before = Resources::now();
  for (int i = 0; i < 3; ++i) expect_usable(c, ordinary(c));
  expect_released(before, "3 instances were opened and closed", threads, !threads);
}

void unload_releases_everything(Context& c) {
  expect_usable(c, ordinary(c));
  c.unload();
  expect_released(c.before_load, "the manifest's unload() (.unload in sdk::manifest)", true, true);
}

}  // namespace

void add_abi_cases(Suite& suite, uint32_t kind, UseOnce use_once) {
  use_once_by_kind[kind] = use_once;
  suite.add({
      {"one-exported-symbol", "The file exports only kvs_plugin_entry.", kShould, kind,
       one_exported_symbol},
      {"manifest-fields", "The manifest is constant, and its fields have the documented form.",
       kMust, kind, manifest_fields},
      {"unknown-interface-is-null", "get_interface returns NULL unless the id matches exactly.",
       kMust, kind, unknown_interface_is_null},
      {"tables-are-complete", "Each listed interface has a constant table with every function.",
       kMust, kind, tables_are_complete},
      {"config-unknown-key-rejected",
       "The config_schema or open rejects an unknown option by name.", kShould, kind,
       unknown_option_rejected},
      {"error-buffer-rules",
       "A failed open accepts a NULL kvs_error, and otherwise writes one line that fits into it.",
       kMust, kind, error_buffer},
      {"error-untouched-on-success", "A successful open does not write to its kvs_error.", kMust,
       kind, error_untouched_on_success},
      {"reads-within-struct-size", "open reads nothing beyond the host table and its options.",
       kMust, kind, [](Context& c) { use_with_extra_bytes(c, 0); }},
      {"accepts-larger-structs", "open accepts the larger host table and options of a later host.",
       kMust, kind, [](Context& c) { use_with_extra_bytes(c, 256); }},
      {"no-threads-left-after-close", "close ends the threads of the instance.", kMust, kind,
       [](Context& c) { nothing_left_after_close(c, true); }},
      {"no-fds-left-after-close", "close closes the file descriptors of the instance.", kMust, kind,
       [](Context& c) { nothing_left_after_close(c, false); }},
      {"unload-releases-everything", "After unload, the plugin has no thread or file descriptor.",
       kShould, kind, unload_releases_everything},
  });
}

}  // namespace kvstore::check
