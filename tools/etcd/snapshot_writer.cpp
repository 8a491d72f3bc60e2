#include "etcd/snapshot_writer.hpp"

#include <crypt.h>

#include "kv/auth/records.hpp"
#include "seal/sha256.hpp"

namespace kvstore::etcd {

Result<std::string> hash_password(const std::string& password) {
  constexpr size_t kCost = 10, kPasswordBytesMax = 72;
  if (!kv::auth::is_valid_password(password) || password.size() > kPasswordBytesMax)
    return invalid("a password for etcd must have 1 to 72 bytes and no NUL");
  const auto data = std::make_unique<crypt_data>();
  if (crypt_gensalt_rn("$2b$", kCost, nullptr, 0, data->setting, sizeof data->setting) == nullptr ||
      crypt_rn(password.c_str(), data->setting, data.get(), sizeof *data) == nullptr)
    return tools::file_error("cannot hash the password with bcrypt");
  return std::string(data->output);
}

Result<uint64_t> write_snapshot(Export* database, tools::ByteSink sink) {
  seal::Sha256 digest;
  uint64_t bytes = 0;
  for (std::string piece;; piece.clear()) {
    const Result<bool> more = database->next(&piece);
    if (!more) return more.status();
    digest.add(piece);
    if (!*more) piece = digest.finish();
    if (Status s = sink(piece); !s.ok()) return s;
    bytes += piece.size();
    if (!*more) return bytes;
  }
}

}  // namespace kvstore::etcd
