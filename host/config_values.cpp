#include "host/config_values.hpp"

#include <kvstore/sdk/text/duration.hpp>
#include <kvstore/sdk/text/quantity.hpp>
#include <kvstore/sdk/text/size.hpp>

#include "host/user_path.hpp"

namespace kvstore::host {
namespace {

// Returns the last key of a JSON pointer between underscores, so that each word has one on each
// side.
std::string words_of(const std::string& pointer) {
  return '_' + pointer.substr(pointer.rfind('/') + 1) + '_';
}

bool is_plugin_option(const std::string& pointer) {
  return pointer.find("/options/") != pointer.npos;
}

Status read_unit(const std::string& pointer, Json* value) {
  const std::string words = words_of(pointer), text = value->get<std::string>();
  const bool is_duration = words.find("_ms_") != words.npos;
  if (!is_duration && words.find("_bytes_") == words.npos) return Status();
  // To parse_duration_ms(), a number without a unit means seconds.
  const auto number = !sdk::has_unit(text) ? sdk::parse_number<uint64_t>(text)
                      : is_duration        ? sdk::parse_duration_ms(text, UINT64_MAX)
                                           : sdk::parse_size_bytes(text);
  if (!number) {
    return invalid(pointer + (is_duration ? ": invalid duration " : ": invalid size ") +
                   value->dump() + "; use a value such as " +
                   (is_duration ? "500ms or 24h" + sdk::duration_hint(text)
                                : "64MiB or 1GB" + sdk::size_hint(text)));
  }
  *value = *number;
  return Status();
}

// Returns the offset at which the path begins in the value at `pointer`, or npos if it has none.
size_t path_offset(const std::string& pointer, const std::string& text) {
  if (pointer.starts_with("/encryption/")) {
    const bool has_path = text.starts_with("file:") || text.starts_with("command:");
    return has_path ? text.find(':') + 1 : text.npos;
  }
  const std::string words = words_of(pointer);
  const bool is_path = words == "_plugin_" || words.ends_with("_dir_") || words.ends_with("_file_");
  return is_path ? 0 : text.npos;
}

Status expand_path(const std::string& pointer, std::string* text,
                   std::vector<std::string>* warnings) {
  const size_t at = path_offset(pointer, *text);
  if (at >= text->size()) return Status();
  if (is_plugin_option(pointer) && !text->starts_with("~/")) return Status();
  // The arguments of a command may be secret.
  const std::string path =
      text->substr(at, text->starts_with("command:") ? text->find(' ') - at : text->npos);
  std::vector<std::string> notes;
  const Result<std::string> resolved = resolve_path(path, &notes);
  if (!resolved) return invalid(pointer + ": " + resolved.status().message());
  for (const std::string& note : notes) warnings->push_back(pointer + ": " + note);
  text->replace(at, path.size(), *resolved);
  return Status();
}

}  // namespace

Status read_units(const Json& schema, const std::string& pointer, Json* value) {
  if (!schema.is_object()) return Status();
  // If a plugin allows a string, it reads it itself.  The error would show a secret.
  const bool is_number = is_plugin_option(pointer) ? schema.value("type", Json()) == "integer" &&
                                                         !schema.contains("writeOnly")
                                                   : is_quantity(schema);
  if (value->is_string() && is_number) return read_unit(pointer, value);
  if (!value->is_structured()) return Status();
  const auto inner = schema.find(value->is_array() ? "items" : "properties");
  if (inner == schema.end()) return Status();
  for (const auto& [key, member] : value->items()) {
    if (value->is_object() && !inner->contains(key)) continue;
    const Json& rule = value->is_array() ? *inner : inner->at(key);
    if (Status status = read_units(rule, pointer + '/' + key, &member); !status.ok()) return status;
  }
  return Status();
}

Status expand_paths(const std::string& pointer, Json* value, std::vector<std::string>* warnings) {
  if (value->is_string()) return expand_path(pointer, value->get_ptr<std::string*>(), warnings);
  if (!value->is_structured()) return Status();
  for (const auto& [key, member] : value->items()) {
    if (Status s = expand_paths(pointer + '/' + key, &member, warnings); !s.ok()) return s;
  }
  return Status();
}

}  // namespace kvstore::host
