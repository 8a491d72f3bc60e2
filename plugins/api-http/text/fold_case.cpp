#include "text/fold_case.hpp"

#include <kvstore/sdk/text/utf8.hpp>

#include <Poco/Ascii.h>
#include <Poco/UTF8Encoding.h>
#include <Poco/Unicode.h>

namespace kvstore::http {

std::string fold_case(std::string_view text) {
  const Poco::UTF8Encoding utf8;
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const size_t length = sdk::utf8_length(text);
    if (length <= 1) {
      out.push_back(static_cast<char>(Poco::Ascii::toLower(text.front())));
      text.remove_prefix(1);
      continue;
    }
    // The detour through upper case unites letters with two lower cases, such as Greek sigma.
    const int upper =
        Poco::Unicode::toUpper(utf8.convert(reinterpret_cast<const unsigned char*>(text.data())));
    unsigned char bytes[4];
    out.append(bytes, bytes + utf8.convert(Poco::Unicode::toLower(upper), bytes, sizeof bytes));
    text.remove_prefix(length);
  }
  return out;
}

}  // namespace kvstore::http
