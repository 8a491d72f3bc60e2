#include "pair_writer.hpp"

namespace kvstore::storage_sqlite {
namespace {

// With a short key, a value of this size fits the 1002 bytes that a row may use in a 4 KiB page.
constexpr size_t kSmallValueBytesMax = 960;

}  // namespace

uint64_t pair_sum(uint64_t table, std::string_view key, std::string_view value) {
  return row_sum(table, key, value);
}

PairWriter::RangeDelete::RangeDelete(Connection& connection, const std::string& condition)
    : large_values(connection, "DELETE FROM large WHERE id IN (SELECT large_id FROM kv WHERE " +
                                   condition + " AND large_id IS NOT NULL)"),
      pairs(connection, "DELETE FROM kv WHERE " + condition) {}

PairWriter::PairWriter(Connection& connection)
    : connection_(connection),
      put_small_(connection,
                 "INSERT INTO kv(space,key,value,sum) VALUES(?1,?2,?3,?4) "
                 "ON CONFLICT DO UPDATE SET value=?3,sum=?4 WHERE large_id IS NULL"),
      delete_small_(connection, "DELETE FROM kv WHERE space=?1 AND key=?2 AND large_id IS NULL"),
      select_reference_(
          connection, "SELECT large_id FROM kv WHERE space=?1 AND key=?2 AND large_id IS NOT NULL"),
      put_reference_(connection, "REPLACE INTO kv(space,key,large_id,sum) VALUES(?1,?2,?3,?4)"),
      delete_reference_(connection, "DELETE FROM kv WHERE space=?1 AND key=?2"),
      // SQLite chooses an unused id in place of NULL.
      put_large_(connection, "REPLACE INTO large(id,bytes) VALUES(CASE WHEN ?1<>0 THEN ?1 END,?2)"),
      delete_large_(connection, "DELETE FROM large WHERE id=?1"),
      delete_between_(connection, "space=?1 AND key>=?2 AND key<?3"),
      delete_from_(connection, "space=?1 AND key>=?2") {}

void PairWriter::put(uint64_t table, std::string_view key, std::string_view value) {
  if (value.size() > kSmallValueBytesMax) return put_large(table, key, value);
  put_small_.run_with(table, key, value, pair_sum(table, key, value));
  if (connection_.changed_rows()) return;
  erase_large(table, key);
  put_small_.run();
}

void PairWriter::erase(uint64_t table, std::string_view key) {
  delete_small_.run_with(table, key);
  if (!connection_.changed_rows()) erase_large(table, key);
}

void PairWriter::erase_range(uint64_t table, std::string_view begin, std::string_view end) {
  RangeDelete& range = end.empty() ? delete_from_ : delete_between_;
  for (Statement* s : {&range.large_values, &range.pairs}) {
    s->bind_all(table, begin);
    if (!end.empty()) s->bind(3, end);
    s->run();
  }
}

void PairWriter::put_large(uint64_t table, std::string_view key, std::string_view value) {
  put_large_.run_with(large_id(table, key).value_or(0), value);
  put_reference_.run_with(table, key, connection_.last_rowid(), pair_sum(table, key, value));
}

void PairWriter::erase_large(uint64_t table, std::string_view key) {
  const std::optional<uint64_t> id = large_id(table, key);
  if (!id.has_value()) return;
  delete_large_.run_with(*id);
  delete_reference_.run_with(table, key);
}

std::optional<uint64_t> PairWriter::large_id(uint64_t table, std::string_view key) {
  Resetter resetter(select_reference_);
  select_reference_.bind_all(table, key);
  if (!select_reference_.step()) return std::nullopt;
  return select_reference_.number(0);
}

}  // namespace kvstore::storage_sqlite
