#include "state_model.hpp"

namespace kvstore::check {

void StateModel::apply(const Batch& batch) {
  for (const Op& op : batch.ops) {
    Table& table = tables.at(op.table);
    if (op.kind == KVS_KV_PUT) {
      table[op.key] = op.value;
    } else if (op.kind == KVS_KV_DELETE) {
      table.erase(op.key);
    } else {
      auto it = table.lower_bound(op.key);
      while (it != table.end() && (op.value.empty() || it->first < op.value)) it = table.erase(it);
    }
  }
  applied = batch.at;
  if (!batch.meta.empty()) meta = batch.meta;
}

std::string difference(const StateModel& expected, const StateModel& found) {
  if (expected.applied != found.applied) {
    return "the applied mark is " + show(found.applied) + ", expected " + show(expected.applied);
  }
  if (expected.meta != found.meta) {
    return "the meta blob is " + show(found.meta) + ", expected " + show(expected.meta);
  }
  for (size_t i = 0; i < expected.tables.size(); ++i) {
    const StateModel::Table& wanted = expected.tables[i];
    const StateModel::Table& present = found.tables[i];
    if (wanted == present) continue;
    const std::string where = "in table " + show(i) + ", the key ";
    for (const auto& [key, value] : wanted) {
      const auto it = present.find(key);
      if (it == present.end()) return where + show(key) + " is missing";
      if (it->second == value) continue;
      return where + show(key) + " has the value " + show(it->second) + ", expected " + show(value);
    }
    for (const auto& pair : present) {
      if (!wanted.contains(pair.first)) return where + show(pair.first) + " should not exist";
    }
  }
  return {};
}

}  // namespace kvstore::check
