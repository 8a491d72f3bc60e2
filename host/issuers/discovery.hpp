// Downloads the keys of an issuer, as OpenID Connect Discovery 1.0 describes it.
#pragma once

#include <string>

#include "base/status.hpp"
#include "host/config.hpp"

namespace kvstore::host::issuers {

// Checks the URL and the files that download_keys() needs.  Errors start with the setting's name.
Status check_download(const IssuerConfig& config);

// Returns the issuer's JSON Web Key Set.  Blocks for a few seconds at most, unless DNS hangs.
Result<std::string> download_keys(const IssuerConfig& config);

}  // namespace kvstore::host::issuers
