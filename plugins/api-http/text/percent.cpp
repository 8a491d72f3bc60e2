#include "text/percent.hpp"

#include <Poco/Exception.h>
#include <Poco/URI.h>

namespace kvstore::http {

bool percent_decode(std::string_view in, std::string* out) try {
  out->clear();
  Poco::URI::decode(std::string(in), *out);
  return true;
} catch (const Poco::SyntaxException&) {
  return false;
}

bool parse_query(std::string_view query, QueryPairs* out) try {
  Poco::URI uri;
  uri.setRawQuery(std::string(query));
  *out = uri.getQueryParameters();
  std::erase(*out, QueryPairs::value_type());  // "a&&b"
  return true;
} catch (const Poco::SyntaxException&) {
  return false;
}

}  // namespace kvstore::http
