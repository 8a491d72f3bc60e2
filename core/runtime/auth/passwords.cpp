#include "runtime/auth/passwords.hpp"

#include <memory>

#include <crypt.h>
#include <fmt/format.h>
#include <openssl/crypto.h>

#include "kv/auth/records.hpp"
#include "runtime/auth/tokens.hpp"

namespace kvstore::node::runtime {
namespace {

using kv::auth::is_valid_password;
using kv::auth::kPasswordBytesMax;

constexpr size_t kSaltBytes = 16;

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

std::string make_hash_setting(uint64_t cost, bool for_etcd) {
  constexpr uint64_t kBcryptCostOffset = 5;  // so that our default gives that of etcd
  KVS_ASSERT(cost >= 1 && cost <= kYescryptCostMax);
  char setting[CRYPT_GENSALT_OUTPUT_SIZE];
  const char* result =
      crypt_gensalt_rn(for_etcd ? "$2b$" : "$y$", cost + (for_etcd ? kBcryptCostOffset : 0),
                       secure_random(kSaltBytes).data(), kSaltBytes, setting, sizeof setting);
  KVS_ASSERT(result != nullptr);
  return setting;
}

Result<std::string> hash_password(Bytes password, uint64_t cost, bool for_etcd) {
  constexpr size_t kBcryptBytesMax = 72;  // with the final NUL; it ignores the rest
  if (!is_valid_password(password))
    return invalid(fmt::format("a password must have 1 to {} bytes and no NUL", kPasswordBytesMax));
  std::string hash =
      run_crypt(password, make_hash_setting(cost, for_etcd && password.size() < kBcryptBytesMax));
  if (!hash.empty()) return hash;
  return Status(Code::kBusy, "not enough memory to hash the password: lower auth.hash_cost");
}

bool password_matches(Bytes password, const std::string& hash) {
  return (password.empty() || is_valid_password(password)) &&
         secrets_equal(run_crypt(password, hash), hash);
}

}  // namespace kvstore::node::runtime
