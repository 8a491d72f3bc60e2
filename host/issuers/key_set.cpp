#include "host/issuers/key_set.hpp"

#include <algorithm>
#include <array>
#include <exception>
#include <set>

#include <kvstore/sdk/text/base64.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <Poco/Crypto/EVPPKey.h>
#include <Poco/JWT/Signer.h>
#include <nlohmann/json.hpp>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>

namespace kvstore::host::issuers {
namespace {

using Poco::JWT::Signer;

// RFC 7518, section 3.3, sets the minimum.  The maximum bounds the cost of a forged token.
constexpr int kRsaBitsMin = 2048, kRsaBitsMax = 8192;
constexpr size_t kIssuerKeysMax = 64;

struct Curve {
  Bytes name;
  const char* algorithm;
};
constexpr std::array<Curve, 3> kCurves{
    {{"P-256", "ES256"}, {"P-384", "ES384"}, {"P-521", "ES512"}}};

template <typename T>
using Owned = std::unique_ptr<T, void (*)(T*)>;

std::string decoded_member(const nlohmann::json& key, const char* name) {
  std::string text = key.value(name, ""), bytes;
  text.erase(text.find_last_not_of('=') + 1);
  return sdk::base64url_decode(text, &bytes) ? bytes : "";
}

Owned<BIGNUM> number_member(const nlohmann::json& key, const char* name) {
  const std::string text = decoded_member(key, name);
  const std::vector<unsigned char> bytes(text.begin(), text.end());
  return {BN_bin2bn(bytes.data(), static_cast<int>(bytes.size()), nullptr), BN_free};
}

// Returns null if the parameters are not a public key of this type.
Owned<EVP_PKEY> public_key(const char* type, OSSL_PARAM_BLD* builder) {
  const Owned<OSSL_PARAM> parameters(OSSL_PARAM_BLD_to_param(builder), OSSL_PARAM_free);
  const Owned<EVP_PKEY_CTX> context(EVP_PKEY_CTX_new_from_name(nullptr, type, nullptr),
                                    EVP_PKEY_CTX_free);
  EVP_PKEY* key = nullptr;
  if (EVP_PKEY_fromdata_init(context.get()) == 1)
    EVP_PKEY_fromdata(context.get(), &key, EVP_PKEY_PUBLIC_KEY, parameters.get());
  return {key, EVP_PKEY_free};
}

// These two return null for a key that is not usable.
std::shared_ptr<Signer> rsa_signer(const nlohmann::json& jwk, OSSL_PARAM_BLD* builder) {
  const Owned<BIGNUM> modulus = number_member(jwk, "n"), exponent = number_member(jwk, "e");
  const int bits = BN_num_bits(modulus.get());
  if (bits < kRsaBitsMin || bits > kRsaBitsMax || BN_num_bits(exponent.get()) < 2) return nullptr;
  OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, modulus.get());
  OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, exponent.get());
  const Owned<EVP_PKEY> key = public_key("RSA", builder);
  if (key == nullptr) return nullptr;
  auto signer = std::make_shared<Signer>(
      Poco::makeShared<Poco::Crypto::RSAKey>(Poco::Crypto::EVPPKey(key.get())));
  signer->setAlgorithms({"RS256", "RS384", "RS512"});
  return signer;
}

std::shared_ptr<Signer> ec_signer(const nlohmann::json& jwk, OSSL_PARAM_BLD* builder) {
  const std::string name = jwk.value("crv", "");
  const auto* curve = std::ranges::find(kCurves, name, &Curve::name);
  if (curve == kCurves.end()) return nullptr;
  // The uncompressed form of SEC 1, section 2.3.3.
  const std::string point = '\x04' + decoded_member(jwk, "x") + decoded_member(jwk, "y");
  OSSL_PARAM_BLD_push_utf8_string(builder, OSSL_PKEY_PARAM_GROUP_NAME, name.c_str(), 0);
  OSSL_PARAM_BLD_push_octet_string(builder, OSSL_PKEY_PARAM_PUB_KEY, point.data(), point.size());
  const Owned<EVP_PKEY> key = public_key("EC", builder);
  if (key == nullptr) return nullptr;
  auto signer = std::make_shared<Signer>(
      Poco::makeShared<Poco::Crypto::ECKey>(Poco::Crypto::EVPPKey(key.get())));
  signer->setAlgorithms({curve->algorithm});
  return signer;
}

// Throws for a member of the wrong type.
std::shared_ptr<Signer> signer_of(const nlohmann::json& jwk) {
  if (jwk.value("use", "sig") != "sig") return nullptr;
  const Owned<OSSL_PARAM_BLD> builder(OSSL_PARAM_BLD_new(), OSSL_PARAM_BLD_free);
  const std::string type = jwk.value("kty", ""), algorithm = jwk.value("alg", "");
  std::shared_ptr<Signer> signer;
  if (type == "RSA") signer = rsa_signer(jwk, builder.get());
  if (type == "EC") signer = ec_signer(jwk, builder.get());
  if (signer == nullptr || algorithm.empty()) return signer;
  if (!signer->getAlgorithms().contains(algorithm)) return nullptr;
  signer->setAlgorithms({algorithm});
  return signer;
}

}  // namespace

Result<KeySet> KeySet::parse(const std::string& json) {
  auto document = sdk::parse_json<nlohmann::json>(json);
  if (!document.is_object() || !document["keys"].is_array())
    return invalid(R"(it is not a JSON Web Key Set in UTF-8, such as {"keys": [...]})");
  KeySet set;
  set.json_ = json;
  for (const nlohmann::json& jwk : document["keys"]) {
    try {
      if (auto signer = signer_of(jwk)) set.keys_.push_back({jwk.value("kid", ""), signer});
    } catch (const std::exception&) {
      continue;  // RFC 7517, section 5: a key that is not understood is ignored
    }
  }
  ERR_clear_error();
  if (set.keys_.size() > kIssuerKeysMax)
    return invalid("it has more than " + std::to_string(kIssuerKeysMax) + " keys");
  return set;
}

Status KeySet::check_usable() const {
  if (!keys_.empty()) return Status();
  return invalid("it has no key for RS256 to RS512 with 2048 to 8192 bits, or for ES256 to ES512");
}

bool KeySet::has_key(Bytes id) const {
  return (id.empty() && keys_.size() == 1) || std::ranges::count(keys_, id, &Key::id) != 0;
}

bool KeySet::verifies(const std::string& token, Bytes id) const {
  const bool is_valid = std::ranges::any_of(keys_, [&](const Key& key) {
    try {
      Poco::JWT::Token ignored;
      return (id.empty() || key.id == id) && key.signer->tryVerify(token, ignored);
    } catch (const std::exception&) {
      return false;
    }
  });
  ERR_clear_error();  // this thread also serves TLS, which would take the errors for its own
  return is_valid;
}

}  // namespace kvstore::host::issuers
