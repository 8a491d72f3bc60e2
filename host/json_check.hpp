// JSON Schema validation with actionable errors.  Internal, because it includes nlohmann_json.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

#include "base/status.hpp"

namespace valijson {
class Schema;
}

namespace kvstore::host {

using Json = nlohmann::json;

// A JSON Schema (draft 7, local references only), parsed once.
class JsonSchema {
 public:
  // Returns kInternal if `text` is not a valid schema.
  static Result<JsonSchema> parse(std::string_view text);

  // Validates `value`.  Returns kInvalid with "/pointer: problem; fix" for the first of the most
  // deeply nested errors.  The pointer is prefixed with `root`.
  Status check(const Json& value, const std::string& root) const;

  const Json& json() const { return json_; }

 private:
  Json json_;
  std::shared_ptr<valijson::Schema> parsed_;
};

// Parses JSON.  On a syntax error or a repeated key, returns kInvalid with the line and column.
Result<Json> parse_json(std::string_view text, std::string_view subject = "the file");

// Returns true for the type that config/schema.json gives to durations and sizes.
bool is_quantity(const Json& schema);

}  // namespace kvstore::host
