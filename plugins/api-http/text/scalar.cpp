#include "text/scalar.hpp"

#include <kvstore/sdk/text/ascii.hpp>

namespace kvstore::http {

std::optional<uint64_t> parse_unsigned(std::string_view text) {
  return sdk::parse_number<uint64_t>(text);
}

std::optional<bool> parse_boolean(std::string_view text) {
  if (text.empty() || text == "true" || text == "1") return true;
  if (text == "false" || text == "0") return false;
  return std::nullopt;
}

}  // namespace kvstore::http
