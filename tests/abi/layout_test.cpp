// Goal: every change to the ABI layout is detected, and C and C++ agree on it.
// Method: sizes and offsets of every struct, as C and C++ compile them, against layout.golden.
// After an intended change: increment KVS_ABI_MINOR, then run with KVS_REWRITE=1 to rewrite the
// file. Review the diff and see core/abi/COMPATIBILITY.md.
#include "layout.h"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>
#include <string>

#include <kvstore/abi/api.h>
#include <kvstore/abi/keyspaces.h>
#include <kvstore/abi/limits.h>
#include <kvstore/abi/log.h>
#include <kvstore/abi/membership.h>
#include <kvstore/abi/plugin.h>
#include <kvstore/abi/state.h>
#include <kvstore/abi/tls.h>
#include <kvstore/abi/transport.h>

#include <doctest/doctest.h>

namespace {

const layout_line kLayoutInCpp[] = {
#include "layout_members.h"
    {nullptr, 0, 0}};

std::string text_of(const layout_line* line) {
  std::ostringstream text;
  for (; line->name != nullptr; ++line) {
    text << line->name;
    if (std::string(line->name).find('.') != std::string::npos) text << " at " << line->offset;
    text << " size " << line->size << '\n';
  }
  return text.str();
}

}  // namespace

TEST_CASE("C and C++ see the same layout, the one in layout.golden") {
  const std::string actual = text_of(kLayoutInCpp);
  CHECK(text_of(kLayoutInC) == actual);
  const std::string path = KVS_LAYOUT_GOLDEN;
  const std::string version =
      "ABI " + std::to_string(KVS_ABI_MAJOR) + '.' + std::to_string(KVS_ABI_MINOR) + '\n';
  std::ostringstream golden;
  golden << std::ifstream(path).rdbuf();
  // Plugins rely on the layout of a version, so it must never be rewritten.
  if (std::getenv("KVS_REWRITE") != nullptr && !golden.str().starts_with(version)) {
    std::ofstream(path) << version << actual;
    return;
  }
  CHECK_MESSAGE(version + actual == golden.str(), "a new layout needs a new KVS_ABI_MINOR");
}

TEST_CASE("layout_members.h lists every struct of the headers") {
  std::set<std::string> listed;
  for (const layout_line* line = kLayoutInCpp; line->name != nullptr; ++line) {
    if (std::string(line->name).find('.') == std::string::npos) listed.insert(line->name);
  }
  for (const auto& header : std::filesystem::directory_iterator(KVS_ABI_HEADERS)) {
    std::ifstream words(header.path());
    for (std::string keyword, name, word; words >> word; keyword = name, name = word) {
      if (keyword == "struct" && word == "{") CHECK_MESSAGE(listed.erase(name) == 1, name);
    }
  }
  CHECK(listed.empty());
}

TEST_CASE("constants and macros") {
  CHECK(sizeof(kvs_error) == 256);
  CHECK(KVS_PLUGIN_MAGIC == 0x3153564Bu);
  CHECK(KVS_E_INTERNAL == -54);
  // A function is absent if the table predates it or leaves it unset.
  kvs_log_api table{};
  table.struct_size = offsetof(kvs_log_api, stats);
  table.term = [](kvs_log*, uint64_t, uint64_t*, kvs_error*) noexcept -> kvs_status {
    return KVS_OK;
  };
  table.stats = [](kvs_log*, kvs_slice_sink, void*) noexcept -> kvs_status { return KVS_OK; };
  CHECK(KVS_HAS(&table, term));
  CHECK(!KVS_HAS(&table, read));
  CHECK(!KVS_HAS(&table, stats));
  kvs_call call{};
  call.struct_size = offsetof(kvs_call, span_id);
  CHECK(KVS_COVERS(&call, trace_id));
  CHECK(!KVS_COVERS(&call, span_id));
}
