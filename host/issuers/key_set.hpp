// The public keys of an issuer.  Immutable, so [any-thread].
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/status.hpp"

namespace Poco::JWT {
class Signer;
}

namespace kvstore::host::issuers {

class KeySet {
 public:
  // Reads a JSON Web Key Set.  Skips the keys that are weak, unsupported or not for signatures.
  static Result<KeySet> parse(const std::string& json);

  // Returns INVALID if no key is left.
  Status check_usable() const;
  // `id` may be empty if there is only one key, as in OpenID Connect Core 1.0, section 10.1.
  bool has_key(Bytes id) const;
  bool verifies(const std::string& token, Bytes id) const;
  // The text from which it was read.
  const std::string& json() const { return json_; }

 private:
  struct Key {
    std::string id;
    std::shared_ptr<const Poco::JWT::Signer> signer;  // allows only the algorithms of its key
  };

  std::string json_;
  std::vector<Key> keys_;
};

}  // namespace kvstore::host::issuers
