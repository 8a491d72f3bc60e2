// Changes stored data through the storage plugin KVS_WRAPPED, so that the plugin's own checksums
// stay valid.
//
// Usage: tamper log|state DIRECTORY flip|swap|none
//
// It changes the last two entries of a log, or the values of the keys "a" and "b" of a state.  It
// prints the first of the two as it was stored.
#include <iostream>
#include <vector>

#include "conformance/sabotaged/wrapper.hpp"
#include "plugin/log_store.hpp"
#include "plugin/slice.hpp"
#include "plugin/state_store.hpp"
#include "support/quiet_host.hpp"

namespace kvstore {
namespace {

void change(std::string_view how, std::vector<std::string>* two) {
  KVS_ASSERT(two->size() == 2);
  std::string& first = two->front();
  std::cout << first;
  if (how == "flip") first[first.size() / 2] ^= 1;
  if (how == "swap") first.swap(two->back());
}

template <typename Store, typename Table>
Store open_plain(const char* id, const char* directory) {
  const Table& table = sabotage::good<Table>(id);
  return Store::open(&table, test::quiet_host(), {directory}, {}).value();
}

Status change_log(const char* directory, std::string_view how) {
  auto log = open_plain<plugin::LogStore, kvs_log_api>(KVS_LOG_ID, directory);
  const uint64_t first = log.state().value().last.index - 1;
  std::vector<kvs_entry> entries;
  std::vector<std::string> data;
  const Status read = log.read(first, 2, 1 << 20, [&](const kvs_entry& e) {
    entries.push_back(e);
    data.emplace_back(plugin::to_bytes(e.data));
    return Status();
  });
  if (!read.ok()) return read;
  change(how, &data);
  for (size_t i = 0; i < 2; ++i) entries[i].data = plugin::to_slice(data[i]);
  return log.write(KVS_LOG_TRUNCATE | KVS_LOG_SYNC, {}, first, entries);
}

Status change_state(const char* directory, std::string_view how) {
  auto state = open_plain<plugin::StateStore, kvs_state_api>(KVS_STATE_ID, directory);
  const Bytes keys[] = {"a", "b"};
  std::vector<std::string> values;
  const Status read = state.get_many(0, keys, [&](size_t, bool found, Bytes value) {
    if (found) values.emplace_back(value);
  });
  if (!read.ok()) return read;
  change(how, &values);
  const kv::WriteOp ops[] = {{kv::WriteOp::Kind::kPut, 0, "a", values[0]},
                             {kv::WriteOp::Kind::kPut, 0, "b", values[1]}};
  const kv::AppliedMark mark = state.open_view().value()->applied().value();
  return state.write(ops, mark);
}

}  // namespace
}  // namespace kvstore

int main(int argc, char** argv) {
  using namespace kvstore;
  KVS_ASSERT(argc == 4);
  KVS_ASSERT(sabotage::wrapped().load(test::quiet_host(), nullptr) == KVS_OK);
  const bool is_log = std::string_view(argv[1]) == "log";
  const Status status = is_log ? change_log(argv[2], argv[3]) : change_state(argv[2], argv[3]);
  sabotage::wrapped().unload();
  std::cerr << status.message();
  return status.ok() ? 0 : 1;
}
