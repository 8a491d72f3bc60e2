#include "percent.hpp"

#include <Poco/Exception.h>
#include <Poco/URI.h>

namespace kvstore::client {

std::string percent_encode(std::string_view bytes) {
  // Poco always encodes the bytes that are not visible ASCII.
  static const std::string kPunctuation = R"(!"#$%&'()*+,/:;<=>?@[\]^`{|})";
  std::string out;
  if (bytes.find_first_not_of('.') == std::string_view::npos) {
    for (size_t i = 0; i < bytes.size(); ++i) out += "%2E";
  } else {
    Poco::URI::encode(std::string(bytes), kPunctuation, out);
  }
  return out;
}

std::string percent_decode(std::string_view text) try {
  std::string out;
  Poco::URI::decode(std::string(text), out);
  return out;
} catch (const Poco::SyntaxException&) {
  return std::string(text);
}

}  // namespace kvstore::client
