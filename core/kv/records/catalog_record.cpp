#include "kv/records/catalog_record.hpp"

#include "base/codec.hpp"
#include "kv/types.hpp"

namespace kvstore::kv {
namespace {

constexpr uint8_t kCatalogRecordFormat = 1;

}  // namespace

std::string encode_catalog_record(const CatalogRecord& record) {
  std::string out;
  Encoder e(&out);
  e.u8(kCatalogRecordFormat);
  e.varint(record.version);
  e.bytes(record.content);
  return out;
}

Result<CatalogRecordPtr> read_catalog_record(View& view) {
  auto record = std::make_shared<CatalogRecord>();
  bool is_valid = true;
  const Status read = view.get(kTableSystem, kCatalogKey, [&](Bytes stored) {
    Decoder d(stored);
    const uint8_t format = d.u8();
    *record = {d.varint(), std::string(d.bytes())};
    is_valid = format == kCatalogRecordFormat && record->version != 0 && d.done();
  });
  if (!read.ok() && read.code() != Code::kNotFound) return read;
  if (!is_valid) return corrupt("the record of the keyspaces is damaged");
  return CatalogRecordPtr(std::move(record));
}

}  // namespace kvstore::kv
