#include "state_batch.hpp"

#include <algorithm>
#include <vector>

#include <kvstore/sdk/slice.hpp>

#include "change_buffer.hpp"
#include "state_format.hpp"

namespace kvstore::storage_leveldb {
namespace {

// Passes each stored key in the range of `op` to `visit`, with the size of its value.  Returns
// false as soon as `visit` does.
template <typename Visit>
bool for_each_key(Database& db, const kvs_kv_op& op, Visit visit) {
  std::string begin;
  table_key(op.table, sdk::view(op.key), &begin);
  const std::string end = range_end(op.table, sdk::view(op.value));
  auto it = db.iterate(nullptr);
  for (it->Seek(begin); has_pair(*it) && it->key().compare(end) < 0; it->Next()) {
    if (!visit(it->key(), it->value().size())) return false;
  }
  return true;
}

// Adds a PUT or a DELETE.  `key` is a reusable buffer.
void add_change(const kvs_kv_op& op, WriteBatch* batch, std::string* key) {
  table_key(op.table, sdk::view(op.key), key);
  if (op.kind == KVS_KV_PUT) {
    batch->put(*key, to_leveldb(sdk::view(op.value)));
  } else {
    batch->remove(*key);
  }
}

bool is_range(const kvs_kv_op& op) {
  return op.kind == KVS_KV_DELETE_RANGE;
}

bool is_in_any(std::span<const kvs_kv_op> ranges, const kvs_kv_op& op) {
  return std::ranges::any_of(ranges, [&](const kvs_kv_op& range) {
    return range.table == op.table &&
           KeyRange{sdk::view(range.key), sdk::view(range.value)}.contains(sdk::view(op.key));
  });
}

// Without a redo record, returns false and writes nothing if the changes need more than one batch.
bool try_write(Database& db, std::span<const kvs_kv_op> ops, const kvs_log_id& applied,
               std::string_view meta, bool has_redo_record) {
  WriteBatch batch;
  const auto remove = [&](const leveldb::Slice& key, size_t value_bytes) {
    batch.remove(key, value_bytes);
    if (batch.bytes() < kChunkBytes) return true;
    if (!has_redo_record) return false;
    db.write(&batch, false);
    batch.clear();
    return true;
  };
  std::string key;
  for (const kvs_kv_op& op : ops) {
    if (!is_range(op)) {
      add_change(op, &batch, &key);
    } else if (!for_each_key(db, op, remove)) {
      return false;
    }
  }
  batch.put(to_leveldb(kAppliedKey), encode_applied(applied));
  if (!meta.empty()) batch.put(to_leveldb(kMetaKey), to_leveldb(meta));
  if (has_redo_record) batch.remove(to_leveldb(kRedoKey));
  db.write(&batch, false);
  return true;
}

void append_bytes(std::string* out, const kvs_slice& s) {
  append_be(out, static_cast<uint64_t>(s.len));
  out->append(sdk::view(s));
}

// Reads what encode_redo() wrote.
class RedoReader {
 public:
  explicit RedoReader(std::string_view record) : rest_(record) {}

  bool at_end() const { return rest_.empty(); }
  std::string_view take(size_t count) {
    if (rest_.size() < count) throw corrupt_state("the redo record is truncated");
    std::string_view out = rest_.substr(0, count);
    rest_.remove_prefix(count);
    return out;
  }
  uint64_t number() { return get_be<uint64_t>(take(8).data()); }
  kvs_slice bytes() { return sdk::slice(take(number())); }

 private:
  std::string_view rest_;
};

}  // namespace

std::string encode_redo(std::span<const kvs_kv_op> ops, const kvs_log_id& applied,
                        std::string_view meta) {
  std::string out = encode_applied(applied);
  append_bytes(&out, sdk::slice(meta));
  for (const kvs_kv_op& op : ops) {
    out.push_back(static_cast<char>(op.kind));
    out.push_back(static_cast<char>(op.table));
    append_bytes(&out, op.key);
    append_bytes(&out, op.value);
  }
  return out;
}

void write_changes(Database& db, std::span<const kvs_kv_op> ops, const kvs_log_id& applied,
                   std::string_view meta) {
  if (try_write(db, ops, applied, meta, false)) return;
  // Keep the record small: until it is compacted away, scans of its neighbours have to read it.
  const std::span ranges(ops.begin(), std::ranges::find_if_not(ops, is_range));
  std::vector<kvs_kv_op> redo(ranges.begin(), ranges.end());
  WriteBatch first;
  std::string key;
  for (const kvs_kv_op& op : ops.subspan(ranges.size())) {
    if (op.kind == KVS_KV_PUT && is_in_any(ranges, op)) {
      redo.push_back(op);
    } else {
      add_change(op, &first, &key);
    }
  }
  first.put(to_leveldb(kRedoKey), encode_redo(redo, applied, meta));
  db.write(&first, false);
  try_write(db, redo, applied, meta, true);
}

void finish_interrupted_write(Database& db) {
  std::string record;
  if (!db.get(kRedoKey, nullptr, &record)) return;
  RedoReader in(record);
  kvs_log_id at{};
  at.term = in.number();
  at.index = in.number();
  const kvs_slice meta = in.bytes();
  std::vector<kvs_kv_op> ops;
  while (!in.at_end()) {
    const std::string_view head = in.take(2);
    kvs_kv_op& op = ops.emplace_back();
    op.kind = static_cast<uint32_t>(head[0]);
    op.table = static_cast<uint32_t>(head[1]);
    if (op.table >= KVS_STATE_TABLES || op.kind < KVS_KV_PUT || op.kind > KVS_KV_DELETE_RANGE) {
      throw corrupt_state("the redo record has an invalid operation");
    }
    op.key = in.bytes();
    op.value = in.bytes();
  }
  // In the records of earlier versions, a range deletion can follow a put that it covers.
  ChangeBuffer changes;
  changes.add(ops, 1);
  try_write(db, changes.net_changes(), at, sdk::view(meta), true);
}

}  // namespace kvstore::storage_leveldb
