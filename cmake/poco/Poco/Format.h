// The templates in Debian 12's Poco call format() without a namespace, which is ambiguous once the
// standard library has std::format().  These overloads match those calls exactly.
#pragma once

#include <string>
#include <utility>
#include <vector>

namespace Poco {
class Any;
inline void format(std::string& result, const char* text, std::vector<Any>& values);
inline void format(std::string& result, const std::string& text, std::vector<Any>& values);
}  // namespace Poco

#include_next <Poco/Format.h>

inline void Poco::format(std::string& result, const char* text, std::vector<Any>& values) {
  Poco::format(result, text, std::as_const(values));
}

inline void Poco::format(std::string& result, const std::string& text, std::vector<Any>& values) {
  Poco::format(result, text, std::as_const(values));
}
