// The reads of a simulated node from its own state.
#include "support/sim/sim_node.hpp"

namespace kvstore::sim {

void SimNode::look_up(const std::string& key, const kv::ItemSink& sink) {
  Result<std::unique_ptr<kv::View>> view = store_->open_view();
  KVS_ASSERT(view.ok());
  Status read = kv::read_item(**view, 0, key, sink);
  KVS_ASSERT(read.ok() || read.code() == Code::kNotFound);
}

std::optional<SimNode::Found> SimNode::find(const std::string& key) {
  std::optional<Found> found;
  look_up(key, [&](const kv::ItemView& item) {
    found = Found{std::string(item.value), item.mod_revision};
    return true;
  });
  if (!found || !found->value.empty()) return found;
  Result<std::unique_ptr<kv::View>> view = store_->open_view();
  Status read =
      kv::read_value(**view, 0, key, 0, UINT64_MAX, [&](Bytes piece) { found->value += piece; });
  if (!read.ok()) found->value = "(unreadable: " + read.to_string() + ")";
  return found;
}

std::vector<std::pair<std::string, SimNode::Found>> SimNode::list(const std::string& prefix) {
  std::vector<std::pair<std::string, Found>> items;
  Result<std::unique_ptr<kv::View>> view = store_->open_view();
  kv::Range range;
  range.kind = kv::Range::Kind::kPrefix;
  range.key = prefix;
  Result<kv::ScanResult> scanned =
      kv::scan_items(**view, 0, range, 0, 0, UINT64_MAX, [&](const kv::ItemView& item) {
        items.emplace_back(item.key, Found{std::string(item.value), item.mod_revision});
        return true;
      });
  KVS_ASSERT(scanned.ok());
  return items;
}

uint64_t SimNode::store_revision() {
  Result<std::unique_ptr<kv::View>> view = store_->open_view();
  Result<uint64_t> revision = kv::read_revision(**view);
  KVS_ASSERT(revision.ok());
  return *revision;
}

std::optional<std::string> SimNode::local_value(const std::string& key) {
  std::optional<std::string> value;
  look_up(key, [&](const kv::ItemView& item) {
    value = std::string(item.value);
    return true;
  });
  return value;
}

uint64_t SimNode::local_revision(const std::string& key) {
  uint64_t revision = 0;
  look_up(key, [&](const kv::ItemView& item) {
    revision = item.mod_revision;
    return true;
  });
  return revision;
}

}  // namespace kvstore::sim
