// The OpenAPI document that the server publishes.
#pragma once

#include <string>

namespace kvstore::http {

// Returns the OpenAPI 3.0 document as JSON.
const std::string& openapi_document();

}  // namespace kvstore::http
