// Percent-encoding in paths and queries.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvstore::http {

// Decodes `in` once. The result may contain any byte, including NUL. Returns false if a '%' is not
// followed by two hex digits.
bool percent_decode(std::string_view in, std::string* out);

using QueryPairs = std::vector<std::pair<std::string, std::string>>;

// Splits a query such as "a=1&b=x%20y" (without the '?'). A '+' means a space. A name without '='
// has an empty value. Returns false if an escape is malformed.
bool parse_query(std::string_view query, QueryPairs* out);

}  // namespace kvstore::http
