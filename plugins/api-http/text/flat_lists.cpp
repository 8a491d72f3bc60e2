#include "text/flat_lists.hpp"

#include <algorithm>

#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

// More fields than any valid object has. Bounds the cost of the linear lookups.
constexpr size_t kListFieldsMax = 32;
constexpr size_t kUsualFieldCount = 6;
// Length limit for an unknown name in a message.
constexpr size_t kShownNameBytesMax = 64;

std::string shown_name(std::string_view name) {
  return to_utf8(name.substr(0, kShownNameBytesMax));
}

// Consumes `bracket`, or returns false if another kind of value begins here.
bool open_container(JsonScanner& scanner, char bracket) {
  if (scanner.accept(bracket)) return true;
  if (!scanner.at_container()) scanner.take_scalar();  // throws if it is not a value
  return false;
}

// Calls `read_member` for each member of an open container, and consumes the closing `bracket`.
template <typename Fn>
void read_members(JsonScanner& scanner, char bracket, Fn read_member) {
  if (scanner.accept(bracket)) return;
  do {
    read_member();
  } while (scanner.accept(','));
  scanner.expect(bracket);
}

void read_field(JsonScanner& scanner, FlatObject* object) {
  std::string name = scanner.take_string();
  scanner.expect(':');
  if (scanner.at_container()) throw object->error(name, "must not be an object or a list");
  object->add(std::move(name), scanner.take_scalar());
}

void read_flat_list(JsonScanner& scanner, const FlatList& list) {
  const std::string name(list.name);
  if (!open_container(scanner, '[')) throw bad_request(name + ": must be a list");
  uint64_t count = 0;
  read_members(scanner, ']', [&] {
    FlatObject object(name + '[' + std::to_string(count) + ']');
    if (!open_container(scanner, '{')) throw bad_request(object.path() + ": must be an object");
    if (++count > list.objects_max) {
      throw bad_request(name + ": more than " + std::to_string(list.objects_max) + " entries");
    }
    read_members(scanner, '}', [&] { read_field(scanner, &object); });
    list.on_object(std::move(object));
  });
}

}  // namespace

FlatObject::FlatObject(std::string path) : path_(std::move(path)) {
  fields_.reserve(kUsualFieldCount);
}

void FlatObject::add(std::string name, JsonScalar value) {
  if (has(name)) throw error(name, "given twice");
  if (fields_.size() == kListFieldsMax) throw bad_request(path_ + ": too many fields");
  fields_.emplace_back(std::move(name), std::move(value));
}

bool FlatObject::has(std::string_view name) const {
  return std::any_of(fields_.begin(), fields_.end(),
                     [name](const auto& field) { return field.first == name; });
}

bool FlatObject::is_string(std::string_view name) const {
  return std::any_of(fields_.begin(), fields_.end(), [name](const auto& field) {
    return field.first == name && field.second.kind == JsonScalar::Kind::kString;
  });
}

std::optional<JsonScalar> FlatObject::take(std::string_view name) {
  for (auto it = fields_.begin(); it != fields_.end(); ++it) {
    if (it->first != name) continue;
    JsonScalar value = std::move(it->second);
    fields_.erase(it);
    return value;
  }
  return std::nullopt;
}

std::optional<std::string> FlatObject::take_string(std::string_view name) {
  auto value = take(name);
  if (!value) return std::nullopt;
  if (value->kind != JsonScalar::Kind::kString) throw error(name, "must be a string");
  return std::move(value->text);
}

std::optional<uint64_t> FlatObject::take_unsigned(std::string_view name) {
  const auto value = take(name);
  if (!value) return std::nullopt;
  if (value->kind != JsonScalar::Kind::kUnsigned) {
    throw error(name, "must be a non-negative integer");
  }
  return value->number;
}

std::optional<bool> FlatObject::take_boolean(std::string_view name) {
  const auto value = take(name);
  if (!value) return std::nullopt;
  if (value->kind != JsonScalar::Kind::kBoolean) throw error(name, "must be true or false");
  return value->boolean;
}

void FlatObject::reject_rest(std::string_view what) const {
  if (fields_.empty()) return;
  throw error(fields_.front().first, std::string("not allowed in ").append(what));
}

ApiError FlatObject::error(std::string_view field, std::string_view what) const {
  return bad_request(path_ + "." + shown_name(field) + ": " + std::string(what));
}

void parse_flat_lists(std::string_view body, const std::vector<FlatList>& lists) {
  JsonScanner scanner(body);
  if (!open_container(scanner, '{')) throw bad_request("the body must be a JSON object");
  std::vector<bool> seen(lists.size());
  read_members(scanner, '}', [&] {
    const std::string name = scanner.take_string();
    const auto list = std::ranges::find(lists, name, &FlatList::name);
    if (list == lists.end()) throw bad_request("unknown field \"" + shown_name(name) + "\"");
    const auto index = static_cast<size_t>(list - lists.begin());
    if (seen[index]) throw bad_request(name + ": given twice");
    seen[index] = true;
    scanner.expect(':');
    read_flat_list(scanner, *list);
  });
  scanner.expect_end();
}

}  // namespace kvstore::http
