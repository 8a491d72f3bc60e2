// Parses JSON bodies that consist of lists of flat objects: {"then": [{"op": "put", ...}], ...}.
// Works in one pass without building a document tree. Every error reports its location.
#pragma once

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api_error.hpp"
#include "text/json_reader.hpp"

namespace kvstore::http {

// One object in a list. The caller takes the fields that it knows; any remaining field is an error.
// Errors are thrown as ApiError(400), and start with the field's path, such as "then[3].value".
class FlatObject {
 public:
  explicit FlatObject(std::string path);

  void add(std::string name, JsonScalar value);

  const std::string& path() const { return path_; }
  bool has(std::string_view name) const;
  bool is_string(std::string_view name) const;
  // These remove and return a field. They return nullopt if it is missing, and throw if it has the
  // wrong type.
  std::optional<std::string> take_string(std::string_view name);
  std::optional<uint64_t> take_unsigned(std::string_view name);
  std::optional<bool> take_boolean(std::string_view name);
  // Throws for the first field that was not taken. `what` describes the object in the message.
  void reject_rest(std::string_view what) const;

  ApiError error(std::string_view field, std::string_view what) const;

 private:
  std::optional<JsonScalar> take(std::string_view name, JsonScalar::Kind kind, const char* rule);

  std::string path_;
  std::vector<std::pair<std::string, JsonScalar>> fields_;
};

struct FlatList {
  std::string_view name;
  uint64_t objects_max;
  std::function<void(FlatObject object)> on_object;
};

// Parses the whole body and calls on_object for each object, in order. Throws ApiError(400), and
// propagates exceptions from on_object.
void parse_flat_lists(std::string_view body, const std::vector<FlatList>& lists);

}  // namespace kvstore::http
