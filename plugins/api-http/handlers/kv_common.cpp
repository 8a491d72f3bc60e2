#include "handlers/kv_common.hpp"

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include "text/idempotency_key.hpp"
#include "text/json_text.hpp"
#include "text/percent.hpp"

namespace kvstore::http {

std::string decode_path(std::string_view part, const char* subject) {
  if (std::string bytes; percent_decode(part, &bytes)) return bytes;
  throw bad_request(std::string(subject) + " in the path has a malformed % escape");
}

std::string key_of(const Request& request) {
  std::string key = decode_path(request.tail, "the key");
  if (key.empty()) throw bad_request("the key in the path is empty");
  return key;
}

std::string node_in_path(const Request& request) {
  std::string name = decode_path(request.tail, "the node name");
  if (name.empty()) throw bad_request("the node name in the path is empty");
  if (!sdk::is_utf8(name)) throw bad_request("the node name in the path is not UTF-8");
  return name;
}

std::string request_id_of(const Request& request) {
  if (!request.head.has("Idempotency-Key")) return {};
  auto key = parse_idempotency_key(request.head.get("Idempotency-Key"));
  if (!key) {
    throw bad_request("Idempotency-Key: must be 1 to " + std::to_string(kIdempotencyKeyBytesMax) +
                      " characters of visible ASCII, or a string in double quotes");
  }
  return std::move(*key);
}

void append_versions(const kvs_item& item, std::string* out) {
  append_number(",\"create_revision\":", item.create_revision, out);
  append_number(",\"mod_revision\":", item.mod_revision, out);
  append_number(",\"version\":", item.version, out);
  if (item.lease != 0) append_number(",\"lease\":", item.lease, out);
  if (item.ttl_ms != 0) append_number(",\"ttl_ms\":", item.ttl_ms, out);
}

void append_item(const kvs_item& item, bool with_value, std::string* out) {
  out->push_back('{');
  append_item_members(item, with_value, out);
  out->push_back('}');
}

void append_item_members(const kvs_item& item, bool with_value, std::string* out) {
  append_key(sdk::view(item.key), out);
  if (with_value && is_value_external(item)) {
    append_number(",\"value\":null,\"value_bytes\":", item.value_bytes, out);
  } else if (with_value) {
    out->append(",\"value\":\"");
    sdk::base64_append(sdk::view(item.value), out);
    out->push_back('"');
  }
  append_versions(item, out);
}

void describe(const kvs_result& result, Response* response) {
  response->revision = result.revision;
  response->term = result.at.term;
  add_replayed_headers(result.replayed, response);
}

}  // namespace kvstore::http
