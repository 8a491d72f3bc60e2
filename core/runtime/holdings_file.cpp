#include "runtime/holdings_file.hpp"

#include <charconv>
#include <filesystem>
#include <fstream>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/log.hpp"
#include "runtime/durable_file.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr const char* kName = "acknowledged.json";

}  // namespace

std::vector<raft::Holding> read_holdings(const std::string& data_dir) {
  const std::string path = data_dir + "/" + kName;
  std::error_code error;
  if (!std::filesystem::exists(path, error)) return {};
  std::ifstream in(path);
  const nlohmann::json file = nlohmann::json::parse(in, nullptr, /*allow_exceptions=*/false);
  std::vector<raft::Holding> holdings;
  bool valid = file.is_object();
  for (auto it = file.begin(); valid && it != file.end(); ++it) {
    const std::string& id = it.key();
    raft::Holding& holding = holdings.emplace_back();
    const auto parsed = std::from_chars(id.data(), id.data() + id.size(), holding.id.value, 16);
    valid = parsed.ptr == id.data() + id.size() && it->is_number_unsigned();
    if (valid) holding.index.value = it->get<uint64_t>();
  }
  if (valid) return holdings;
  KVS_LOG(kWarn, "server", "{} cannot be read and is ignored; it will be rewritten", path);
  return {};
}

Status write_holdings(const std::string& data_dir, const std::vector<raft::Holding>& holdings) {
  nlohmann::json file = nlohmann::json::object();
  for (const raft::Holding& holding : holdings)
    file[fmt::format("{:016x}", holding.id.value)] = holding.index.value;
  return write_durable_file(data_dir, kName, file.dump() + "\n");
}

}  // namespace kvstore::node::runtime
