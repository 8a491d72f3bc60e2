#include "documents.hpp"

#include <map>
#include <stdexcept>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/duration.hpp>
#include <kvstore/sdk/text/json.hpp>
#include <kvstore/sdk/text/utf8.hpp>

#include <nlohmann/json.hpp>

namespace kvstore::v1 {
namespace {

using google::protobuf::Message;
using google::protobuf::Reflection;
using Field = google::protobuf::FieldDescriptor;

// Prevents an overflow.  The server checks the actual limits.
constexpr uint64_t kDurationMsMax = uint64_t{1} << 42;

bool is_key(std::string_view name) {
  return name == "key" || name == "prefix" || name == "start" || name == "end";
}

const std::string& name_of(const Field* field) {
  return field->has_json_name() ? field->json_name() : field->name();
}

Document single_value(const Message& message, const Field* field) {
  const Reflection& access = *message.GetReflection();
  switch (field->type()) {
    case Field::TYPE_UINT64:
      return access.GetUInt64(message, field);
    case Field::TYPE_DOUBLE:
      return access.GetDouble(message, field);
    case Field::TYPE_BOOL:
      return access.GetBool(message, field);
    case Field::TYPE_STRING:
      return access.GetString(message, field);
    case Field::TYPE_BYTES:
      return sdk::base64_encode(access.GetString(message, field));
    case Field::TYPE_MESSAGE:
      return to_document(access.GetMessage(message, field));
    default:
      throw std::logic_error(field->full_name() + " has no JSON form");
  }
}

// Only messages and strings are repeated in kvstore.proto.
Document repeated_value(const Message& message, const Field* field) {
  const Reflection& access = *message.GetReflection();
  Document list = Document::array();
  for (int i = 0; i < access.FieldSize(message, field); ++i) {
    list.push_back(field->type() == Field::TYPE_STRING
                       ? Document(access.GetRepeatedString(message, field, i))
                       : to_document(access.GetRepeatedMessage(message, field, i)));
  }
  if (!field->is_map()) return list;
  std::map<std::string, Document> sorted;
  for (Document& entry : list) sorted[entry["key"].get<std::string>()] = std::move(entry["value"]);
  return sorted;
}

void expect(bool condition, const std::string& path, const char* problem) {
  if (!condition) throw std::invalid_argument(path + ": " + problem);
}

// The field that a member of a document sets.
struct Slot {
  Message* message = nullptr;
  const Field* field = nullptr;  // null: unknown
};

const Field* find_field(const google::protobuf::Descriptor& type, const std::string& name) {
  for (int i = 0; i < type.field_count(); ++i) {
    const Field* field = type.field(i);
    const std::string& own = name_of(field);
    if (own == name || own == name + "_ms" || (is_key(own) && own + "_base64" == name))
      return field;
  }
  return nullptr;
}

Slot find_slot(Message* message, const std::string& name) {
  const auto& type = *message->GetDescriptor();
  if (const Field* field = find_field(type, name)) return {message, field};
  for (const char* group_name : {"header", "range", "read"}) {
    const Field* group = type.FindFieldByName(group_name);
    const Field* field = group != nullptr ? find_field(*group->message_type(), name) : nullptr;
    if (field != nullptr) return {message->GetReflection()->MutableMessage(message, group), field};
  }
  return {};
}

void set_scalar(const Slot& slot, const std::string& name, const Document& value,
                const std::string& path) {
  const auto [message, field] = slot;
  const Reflection& access = *message->GetReflection();
  expect(!access.HasField(*message, field), path, "is given twice");
  if (field->name() == name + "_ms") {
    const auto ms = sdk::parse_duration_ms(
        value.is_string() ? value.get<std::string>() : value.dump(), kDurationMsMax);
    expect(ms.value_or(0) != 0, path, "must be a duration such as 250ms, 30s or 5m");
    return access.SetUInt64(message, field, *ms);
  }
  if (field->type() == Field::TYPE_UINT64) {
    expect(value.is_number_unsigned(), path, "must be a non-negative integer");
    return access.SetUInt64(message, field, value.get<uint64_t>());
  }
  if (field->type() == Field::TYPE_DOUBLE) {
    expect(value.is_number(), path, "must be a number");
    return access.SetDouble(message, field, value.get<double>());
  }
  if (field->type() == Field::TYPE_BOOL) {
    expect(value.is_boolean(), path, "must be true or false");
    return access.SetBool(message, field, value.get<bool>());
  }
  expect(value.is_string(), path, "must be a string");
  const auto& text = value.get_ref<const std::string&>();
  if (const auto* choices = field->enum_type()) {
    for (int i = 0; i < choices->value_count(); ++i) {
      const auto* choice = choices->value(i);
      if (sdk::equal_ignoring_case(choice->name(), text))
        return access.SetEnum(message, field, choice);
    }
    throw std::invalid_argument(path + ": unknown value '" + text + "'");
  }
  const bool is_bytes = field->type() == Field::TYPE_BYTES;
  expect(is_bytes || sdk::is_utf8(text), path, "not valid UTF-8");
  auto bytes = is_bytes && !is_key(name) ? sdk::base64_decode(text) : text;
  expect(bytes.has_value(), path, "not valid base64");
  access.SetString(message, field, std::move(*bytes));
}

void merge(const Document& document, const std::string& parent, bool is_strict, Message* out) {
  expect(document.is_object(), parent.empty() ? "the document" : parent, "must be an object");
  for (const auto& [name, value] : document.items()) {
    const std::string path = parent.empty() ? name : parent + "." + name;
    const auto [message, field] = find_slot(out, name);
    if (!is_strict && (field == nullptr || value.is_null())) continue;
    expect(field != nullptr, path, "unknown field");
    const Reflection& access = *message->GetReflection();
    if (field->is_map()) {
      for (const auto& [key, element] : value.items()) {
        merge({{"key", key}, {"value", element}}, path, is_strict,
              access.AddMessage(message, field));
      }
    } else if (field->is_repeated()) {
      expect(value.is_array(), path, "must be a list");
      for (size_t i = 0; i < value.size(); ++i) {
        const std::string element = path + "[" + std::to_string(i) + "]";
        if (field->type() == Field::TYPE_STRING) {
          expect(value[i].is_string(), element, "must be a string");
          access.AddString(message, field, value[i].get<std::string>());
        } else {
          merge(value[i], element, is_strict, access.AddMessage(message, field));
        }
      }
    } else if (field->type() == Field::TYPE_MESSAGE) {
      merge(value, path, is_strict, access.MutableMessage(message, field));
    } else {
      set_scalar({message, field}, name, value, path);
    }
  }
}

}  // namespace

Document to_document(const Message& message) {
  const Reflection& access = *message.GetReflection();
  Document out = Document::object();
  for (int i = 0; i < message.GetDescriptor()->field_count(); ++i) {
    const Field* field = message.GetDescriptor()->field(i);
    const std::string& name = name_of(field);
    if (name == "header" || name == "value_omitted") continue;  // an omitted value is null
    if (field->has_optional_keyword() && !access.HasField(message, field)) continue;
    if (field->is_repeated()) {
      out[name] = repeated_value(message, field);
    } else if (is_key(name)) {
      const std::string key = access.GetString(message, field);
      const bool is_text = sdk::is_utf8(key);
      out[is_text ? name : name + "_base64"] = is_text ? key : sdk::base64_encode(key);
    } else if (!field->has_presence() || access.HasField(message, field)) {
      if (name == "value_bytes") out["value"] = nullptr;
      out[name] = single_value(message, field);
    } else if (field->type() == Field::TYPE_MESSAGE) {
      out[name] = nullptr;
    }
  }
  return out;
}

std::string to_json(const Message& message) {
  return to_document(message).dump();
}

void merge_document(const Document& document, Message* message) {
  merge(document, "", /*is_strict=*/true, message);
}

void merge_json(std::string_view text, Message* message) {
  merge(sdk::parse_json<Document>(text), "", /*is_strict=*/false, message);
}

}  // namespace kvstore::v1
