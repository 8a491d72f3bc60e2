#include "handlers/range_params.hpp"

namespace kvstore::http {

KeyRange parse_range(const Params& params) {
  const std::string* prefix = params.text("prefix");
  const std::string* start = params.text("start");
  const std::string* end = params.text("end");
  if (prefix != nullptr && (start != nullptr || end != nullptr)) {
    throw bad_request("parameter \"prefix\" cannot be combined with \"start\" and \"end\"");
  }
  KeyRange range = KeyRange::of_prefix(prefix == nullptr ? std::string() : *prefix);
  if (start != nullptr) range.lower = *start;
  if (end != nullptr && !end->empty()) range.upper = *end;
  return range;
}

Target parse_target(const Context& context, const Params& params) {
  const std::string* key = params.text("key");
  const std::string* prefix = params.text("prefix");
  const std::string* start = params.text("start");
  const std::string* end = params.text("end");
  for (const std::string* bound : {key, prefix, start, end}) {
    if (bound != nullptr && bound->size() > context.config.max_key_bytes) {
      throw ApiError(400, "key_too_large",
                     "key, prefix, start and end are limited to " +
                         std::to_string(context.config.max_key_bytes) + " bytes (max_key_bytes)");
    }
  }
  const bool bounds = start != nullptr || end != nullptr;
  if ((key != nullptr) + (prefix != nullptr) + bounds > 1) {
    throw bad_request(
        "only one of the parameters \"key\", \"prefix\", and \"start\" with \"end\" can be given");
  }
  if (key == nullptr) return {{}, parse_range(params), /*single=*/false};
  if (key->empty()) throw bad_request("parameter \"key\" is empty");
  return {*key, {}, /*single=*/true};
}

}  // namespace kvstore::http
