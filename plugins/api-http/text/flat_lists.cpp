#include "text/flat_lists.hpp"

#include <algorithm>
#include <utility>

namespace kvstore::http {
namespace {

// More fields than any valid object has. Bounds the cost of the linear lookups.
constexpr size_t kListFieldsMax = 32;
constexpr size_t kUsualFieldCount = 6;

class ListReader final : public JsonReader {
 public:
  explicit ListReader(const std::vector<FlatList>& lists) : lists_(lists), seen_(lists.size()) {}

 private:
  enum Depth : uint8_t { kOutside, kInBody, kInList, kInObject };

  void on_open(bool is_object) override {
    if (depth_ == kInObject) throw object_->error(name_, "must not be an object or a list");
    if (is_object == (depth_ == kInBody)) throw wrong_type();
    if (++depth_ != kInObject) return;
    object_.emplace(next_path());
    if (++count_ > list_->objects_max) {
      throw bad_request(std::string(list_->name) + ": more than " +
                        std::to_string(list_->objects_max) + " entries");
    }
  }
  void on_close() override {
    if (depth_-- == kInObject) list_->on_object(std::move(*object_));
  }
  void on_name(std::string name) override {
    name_ = std::move(name);
    if (depth_ == kInObject) return;
    list_ = std::ranges::find(lists_, name_, &FlatList::name);
    if (list_ == lists_.end()) throw bad_request("unknown field \"" + name_ + "\"");
    const auto index = static_cast<size_t>(list_ - lists_.begin());
    if (seen_[index]) throw bad_request(name_ + ": given twice");
    seen_[index] = true;
    count_ = 0;
  }
  void on_string(std::string_view piece, bool is_last) override {
    text_ += piece;
    if (is_last) on_scalar({JsonScalar::Kind::kString, std::exchange(text_, {})});
  }
  void on_scalar(JsonScalar value) override {
    if (depth_ != kInObject) throw wrong_type();
    object_->add(std::move(name_), std::move(value));
  }

  std::string next_path() const {
    return std::string(list_->name) + '[' + std::to_string(count_) + ']';
  }
  ApiError wrong_type() const {
    return bad_request(depth_ == kOutside  ? "the body must be a JSON object"
                       : depth_ == kInBody ? name_ + ": must be a list"
                                           : next_path() + ": must be an object");
  }

  const std::vector<FlatList>& lists_;
  std::vector<bool> seen_;
  std::vector<FlatList>::const_iterator list_;
  std::optional<FlatObject> object_;
  std::string name_, text_;
  int depth_ = kOutside;
  uint64_t count_ = 0;  // of the objects in list_
};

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

std::optional<JsonScalar> FlatObject::take(std::string_view name, JsonScalar::Kind kind,
                                           const char* rule) {
  for (auto it = fields_.begin(); it != fields_.end(); ++it) {
    if (it->first != name) continue;
    JsonScalar value = std::move(it->second);
    fields_.erase(it);
    if (value.kind != kind) throw error(name, rule);
    return value;
  }
  return std::nullopt;
}

std::optional<std::string> FlatObject::take_string(std::string_view name) {
  auto value = take(name, JsonScalar::Kind::kString, "must be a string");
  if (!value) return std::nullopt;
  return std::move(value->text);
}

std::optional<uint64_t> FlatObject::take_unsigned(std::string_view name) {
  const auto value = take(name, JsonScalar::Kind::kUnsigned, "must be a non-negative integer");
  if (!value) return std::nullopt;
  return value->number;
}

std::optional<bool> FlatObject::take_boolean(std::string_view name) {
  const auto value = take(name, JsonScalar::Kind::kBoolean, "must be true or false");
  if (!value) return std::nullopt;
  return value->boolean;
}

void FlatObject::reject_rest(std::string_view what) const {
  if (fields_.empty()) return;
  throw error(fields_.front().first, std::string("not allowed in ").append(what));
}

ApiError FlatObject::error(std::string_view field, std::string_view what) const {
  return bad_request(path_ + "." + std::string(field) + ": " + std::string(what));
}

void parse_flat_lists(std::string_view body, const std::vector<FlatList>& lists) {
  ListReader(lists).read(body, true);
}

}  // namespace kvstore::http
