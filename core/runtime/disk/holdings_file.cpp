#include "runtime/disk/holdings_file.hpp"

#include <charconv>
#include <filesystem>

#include <kvstore/sdk/text/json.hpp>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/crc32c.hpp"
#include "base/log.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr const char* kChecksumKey = "crc32c";
constexpr const char* kFormatKey = "format";  // absent: 1
constexpr uint64_t kHoldingsFormat = 1;

// A damaged index would spread to all members, which would permanently reject a healthy node.
std::string checksum_of(const nlohmann::json& indexes) {
  return fmt::format("{:08x}", crc32c(0, indexes.dump()));
}

}  // namespace

Result<std::vector<raft::Holding>> read_holdings(const std::string& data_dir) {
  const std::string path = layout::path(data_dir, layout::kHoldings);
  std::error_code error;
  std::vector<raft::Holding> holdings;
  if (!std::filesystem::exists(path, error)) return holdings;
  const Result<std::string> text = read_whole_file(path);
  nlohmann::json file = sdk::parse_json<nlohmann::json>(text ? Bytes(*text) : "");
  bool valid = file.is_object();
  if (valid) {
    const nlohmann::json checksum = file[kChecksumKey];
    file.erase(kChecksumKey);
    valid = checksum == checksum_of(file);
    const nlohmann::json format = file[kFormatKey];
    file.erase(kFormatKey);
    if (valid && format.is_number_unsigned() && format > kHoldingsFormat)
      return newer_format(path, format.get<uint64_t>(), kHoldingsFormat);
  }
  for (auto it = file.begin(); valid && it != file.end(); ++it) {
    const std::string& id = it.key();
    raft::Holding& holding = holdings.emplace_back();
    const auto parsed = std::from_chars(id.data(), id.data() + id.size(), holding.id.value, 16);
    valid = parsed.ptr == id.data() + id.size() && it->is_number_unsigned();
    if (valid) holding.index.value = it->get<uint64_t>();
  }
  if (valid) return holdings;
  KVS_LOG(kWarn, "server", "{} cannot be read and is ignored; it will be rewritten", path);
  return std::vector<raft::Holding>();
}

Status write_holdings(const std::string& data_dir, const std::vector<raft::Holding>& holdings) {
  nlohmann::json file{{kFormatKey, kHoldingsFormat}};
  for (const raft::Holding& holding : holdings)
    file[fmt::format("{:016x}", holding.id.value)] = holding.index.value;
  const std::string checksum = checksum_of(file);
  file[kChecksumKey] = checksum;
  return write_durable_file(data_dir, layout::kHoldings, file.dump() + "\n");
}

}  // namespace kvstore::node::runtime
