// Goal: when the ABI has grown, the host still accepts what a plugin of version 1.0 provides.
// Method: this program and the host's checks are compiled with headers in which every extensible
// struct is longer and every minor version is 99. An inaccessible page follows the plugin's
// structs.
#include <kvstore/sdk/plugin.hpp>

#include <dlfcn.h>
#include <doctest/doctest.h>

#include "host/manifest_check.hpp"
#include "plugin/contract.hpp"
#include "support/guarded_struct.hpp"

namespace kvstore::test::later_host_test {
namespace {

static_assert(KVS_ABI_MINOR == 99 && sizeof(kvs_plugin_manifest) > KVS_PLUGIN_MANIFEST_SIZE_1_0);

const kvs_plugin_manifest* manifest_1_0() {
  void* library = dlopen(std::getenv("KVS_PLUGIN_1_0"), RTLD_NOW | RTLD_LOCAL);
  REQUIRE(library != nullptr);
  void* entry = dlsym(library, KVS_PLUGIN_ENTRY_NAME);
  REQUIRE(entry != nullptr);
  return reinterpret_cast<kvs_plugin_entry_fn>(entry)();
}

// A copy at the current size, to be changed.
kvs_plugin_manifest manifest_copy() {
  kvs_plugin_manifest m{};
  std::memcpy(&m, manifest_1_0(), KVS_PLUGIN_MANIFEST_SIZE_1_0);
  return m;
}

template <typename Table>
void check_table_sizes(const char* id, size_t bytes_1_0) {
  CAPTURE(id);
  Table table;
  std::memset(&table, 1, sizeof table);  // no function is NULL
  table.added = nullptr;
  CHECK(host::check_table("p", id, GuardedStruct(table, bytes_1_0 - 8).get()).code() ==
        Code::kIncompatible);
  for (const size_t bytes : {bytes_1_0, sizeof table, sizeof table + 64}) {
    const GuardedStruct guarded(table, bytes);
    CHECK(host::check_table("p", id, guarded.get()).ok());
    CHECK(!KVS_HAS(guarded.get(), added));
  }
  table.added = []() noexcept {};
  CHECK(KVS_HAS(GuardedStruct(table).get(), added));
}

TEST_CASE("a plugin that was built for 1.0 is accepted") {
  const kvs_plugin_manifest* m = manifest_1_0();
  REQUIRE(m->struct_size == KVS_PLUGIN_MANIFEST_SIZE_1_0);
  CHECK(host::check_manifest("p", m).ok());
  CHECK(host::check_interface("p", *m, KVS_LOG_ID).ok());
  CHECK(host::check_table("p", KVS_LOG_ID, m->get_interface(KVS_LOG_ID)).ok());
}

TEST_CASE("manifests and tables need only the size of 1.0") {
  const GuardedStruct shorter(manifest_copy(), KVS_PLUGIN_MANIFEST_SIZE_1_0 - 8);
  CHECK(host::check_manifest("p", shorter.get()).code() == Code::kIncompatible);
  CHECK(host::check_manifest("p", GuardedStruct(manifest_copy(), 512).get()).ok());
  check_table_sizes<kvs_log_api>(KVS_LOG_ID, KVS_LOG_API_SIZE_1_0);
  check_table_sizes<kvs_state_api>(KVS_STATE_ID, KVS_STATE_API_SIZE_1_0);
  check_table_sizes<kvs_transport_api>(KVS_TRANSPORT_ID, KVS_TRANSPORT_API_SIZE_1_0);
  check_table_sizes<kvs_api_api>(KVS_API_ID, KVS_API_API_SIZE_1_0);
}

TEST_CASE("the ABI version must be 1.x") {
  kvs_plugin_manifest m = manifest_copy();
  for (m.abi_major = 0; m.abi_major <= 2; ++m.abi_major) {
    for (m.abi_minor = 0; m.abi_minor <= 100; ++m.abi_minor) {
      const Status status = host::check_manifest("p", &m);
      CHECK(status.ok() == (m.abi_major == 1));
      if (!status.ok()) CHECK(status.message().find("rebuild it") != std::string::npos);
    }
  }
}

TEST_CASE("min_minor is compared with the minor version in the headers") {
  kvs_plugin_manifest m = manifest_copy();
  for (const char* id : {KVS_LOG_ID, KVS_STATE_ID, KVS_TRANSPORT_ID, KVS_API_ID}) {
    for (const uint32_t min_minor : {0u, 99u, 100u}) {
      const kvs_interface_ref offered{id, 100, min_minor};
      m.interfaces = &offered;
      CHECK(host::check_interface("p", m, id).ok() == (min_minor <= 99));
    }
  }
}

constexpr kvs_log_api kLog{};
constexpr kvs_state_api kState{};
constexpr kvs_transport_api kTransport{};
constexpr kvs_api_api kApi{};

TEST_CASE("the SDK takes minor versions from the headers") {
  const auto m = sdk::manifest<kLog, kState, kTransport, kApi>({"id", "1.0.0", "summary"});
  REQUIRE(m.interface_count == 4);
  for (uint32_t i = 0; i < m.interface_count; ++i) {
    CHECK(m.interfaces[i].minor == 99);
    CHECK(m.interfaces[i].min_minor == 0);
  }
}

TEST_CASE("a log may lower the size of its state to that of 1.0") {
  constexpr uint32_t kBytes = offsetof(kvs_log_state, last) + sizeof(kvs_log_id);
  kvs_log_state state{};
  for (state.struct_size = 0; state.struct_size <= 2 * sizeof state; state.struct_size += 8) {
    CHECK(plugin::log_state_violation(state).empty() ==
          (state.struct_size >= kBytes && state.struct_size <= sizeof state));
  }
}

}  // namespace
}  // namespace kvstore::test::later_host_test
