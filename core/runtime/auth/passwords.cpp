#include "runtime/auth/passwords.hpp"

#include <memory>

#include <crypt.h>
#include <fmt/format.h>
#include <openssl/crypto.h>

#include "runtime/auth/tokens.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr size_t kSaltBytes = 16;
// The encoded parameters for the costs 1 to kYescryptCostMax.
constexpr Bytes kYescryptPrefixes[kYescryptCostMax] = {"$y$j75$", "$y$j85$", "$y$j7T$", "$y$j8T$",
                                                       "$y$j9T$", "$y$jAT$", "$y$jBT$", "$y$jCT$"};

// Returns an empty string on failure.
std::string run_crypt(Bytes password, const std::string& setting) {
  const auto data = std::make_unique<crypt_data>();
  static_assert(kPasswordBytesMax < sizeof data->input);
  password.copy(data->input, kPasswordBytesMax);
  const char* hash = crypt_rn(data->input, setting.c_str(), data.get(), sizeof *data);
  OPENSSL_cleanse(data->input, sizeof data->input);
  return hash != nullptr ? hash : "";
}

}  // namespace

bool is_valid_password(Bytes password) {
  return !password.empty() && password.size() <= kPasswordBytesMax &&
         password.find('\0') == Bytes::npos;
}

std::string make_hash_setting(uint64_t cost) {
  KVS_ASSERT(cost >= 1 && cost <= kYescryptCostMax);
  char setting[CRYPT_GENSALT_OUTPUT_SIZE];
  const char* result = crypt_gensalt_rn("$y$", cost, secure_random(kSaltBytes).data(), kSaltBytes,
                                        setting, sizeof setting);
  KVS_ASSERT(result != nullptr);
  return setting;
}

Result<std::string> hash_password(Bytes password, uint64_t cost) {
  if (!is_valid_password(password))
    return invalid(fmt::format("a password must have 1 to {} bytes and no NUL", kPasswordBytesMax));
  std::string hash = run_crypt(password, make_hash_setting(cost));
  if (!hash.empty()) return hash;
  return Status(Code::kBusy, "not enough memory to hash the password: lower auth.hash_cost");
}

Status check_hash_cost(Bytes hash) {
  for (const Bytes prefix : kYescryptPrefixes) {
    if (hash.starts_with(prefix)) return Status();
  }
  for (uint64_t cost = 4; cost <= kBcryptCostMax; ++cost) {
    for (const char variant : {'a', 'b', 'y'}) {
      if (hash.starts_with(fmt::format("$2{}${:02}$", variant, cost))) return Status();
    }
  }
  return {Code::kInvalid,
          fmt::format("'password_hash' must be a yescrypt hash with a cost of at most {}, or a "
                      "bcrypt hash with a cost of at most {}",
                      kYescryptCostMax, kBcryptCostMax),
          Reason::kInvalidArgument};
}

bool password_matches(Bytes password, const std::string& hash) {
  return is_valid_password(password) && check_hash_cost(hash).ok() &&
         secrets_equal(run_crypt(password, hash), hash);
}

}  // namespace kvstore::node::runtime
