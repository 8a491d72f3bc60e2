// Downloads the keys of an issuer, as OpenID Connect Discovery 1.0 describes it.
#pragma once

#include <stop_token>
#include <string>

#include "base/status.hpp"
#include "host/config.hpp"

namespace kvstore::host::issuers {

// Checks the URL and the files that download_keys() needs.  Errors start with the setting's name.
Status check_download(const IssuerConfig& config);

// Returns the issuer's JSON Web Key Set.  Ends soon after `stop`, unless DNS hangs.
Result<std::string> download_keys(const IssuerConfig& config, const std::stop_token& stop);

}  // namespace kvstore::host::issuers
