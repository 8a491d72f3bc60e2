// The characters that must not reach a terminal or a log unescaped.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace kvstore::sdk {

// Returns true for the invisible marks that ordinary right-to-left text contains.
inline bool is_direction_mark(uint32_t code) {
  return code == 0x061C || code == 0x200E || code == 0x200F;
}

// Returns the code point of a control character, of a line or paragraph separator, or of a
// character that changes the text direction (Unicode's Bidi_Control).  Returns nullopt for all
// others. `character` must be one valid UTF-8 character.
inline std::optional<uint32_t> control_code(std::string_view character) {
  constexpr uint32_t kLeadMasks[] = {0x7F, 0x1F, 0x0F, 0x07};
  uint32_t code = static_cast<uint8_t>(character[0]) & kLeadMasks[character.size() - 1];
  for (const char c : character.substr(1)) code = code << 6 | (static_cast<uint8_t>(c) & 0x3FU);
  const bool is_control = code < 0x20 || (code >= 0x7F && code < 0xA0) || is_direction_mark(code) ||
                          (code >= 0x2028 && code <= 0x202E) || (code >= 0x2066 && code <= 0x2069);
  return is_control ? std::optional(code) : std::nullopt;
}

}  // namespace kvstore::sdk
