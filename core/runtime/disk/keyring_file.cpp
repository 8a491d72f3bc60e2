#include "runtime/disk/keyring_file.hpp"

#include <fmt/format.h>

#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "base/log.hpp"
#include "data_dir/damage_mark.hpp"
#include "data_dir/durable_file.hpp"
#include "data_dir/layout.hpp"
#include "data_dir/node_files.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr Bytes kKeyringMagic = "KVSKEYS\n";
constexpr uint32_t kKeyringFormat = 1;
constexpr size_t kKeyringFrameBytes = kKeyringMagic.size() + 4 + 4;

std::string encode_keyring(Bytes wrapped) {
  std::string text(kKeyringMagic);
  Encoder encoder(&text);
  encoder.u32(kKeyringFormat);
  encoder.raw(wrapped);
  encoder.u32(crc32c(0, text));
  return text;
}

// The checksum distinguishes a damaged file from a wrong master key.
Result<std::string> read_wrapped_keys(const std::string& data_dir) {
  const std::string path = layout::path(data_dir, layout::kKeyring);
  const Result<std::string> found = read_node_file(data_dir, layout::kKeyring);
  if (!found) return found.status();
  const std::string& text = *found;
  const size_t size = text.size();
  if (size < kKeyringFrameBytes) return corrupt(path + " is damaged");
  Decoder decoder(text);
  const Bytes magic = decoder.raw(kKeyringMagic.size());
  const uint32_t format = decoder.u32();
  const Bytes wrapped = decoder.raw(size - kKeyringFrameBytes);
  if (magic != kKeyringMagic || decoder.u32() != crc32c(0, Bytes(text).substr(0, size - 4))) {
    return corrupt(path + " is damaged");
  }
  if (format != kKeyringFormat) {
    return Status(Code::kIncompatible, path + " was written by another version of kvstore");
  }
  return std::string(wrapped);
}

Status encryption_differs(const std::string& data_dir, bool is_sealed) {
  return {Code::kIncompatible,
          fmt::format("the data in {} is {}; or see 'Turning encryption on or off' in "
                      "docs/reference/security.md",
                      data_dir,
                      is_sealed ? "encrypted: set encryption.key to its master key"
                                : "not encrypted: remove encryption.key")};
}

}  // namespace

std::string KeyringFile::path() const {
  return layout::path(data_dir_, layout::kKeyring);
}

Result<KeyringFile::Unwrapped> KeyringFile::read(const MasterKeys& master) const {
  const Result<std::string> wrapped = read_wrapped_keys(data_dir_);
  if (!wrapped) return wrapped.status();
  if (auto keys = seal::Keyring::unwrap(*master.key, *wrapped)) return Unwrapped{std::move(keys)};
  if (master.old_key == nullptr) {
    return invalid(
        fmt::format("encryption.key is not the master key of {}: use the right key; or, to change "
                    "the master key, set encryption.old_key to the previous one",
                    path()));
  }
  if (auto keys = seal::Keyring::unwrap(*master.old_key, *wrapped)) {
    return Unwrapped{std::move(keys), /*by_old_key=*/true};
  }
  return invalid(fmt::format(
      "neither encryption.key nor encryption.old_key is the master key of {}: use the right key",
      path()));
}

Status KeyringFile::open(const std::string& data_dir, const IdentityFile* known,
                         const MasterKeys& master) {
  data_dir_ = data_dir;
  const bool wants_sealed = master.key != nullptr;
  // An interrupted first start leaves a keyring, and may leave encrypted data, without node.json.
  const bool is_new = known == nullptr && layout::lacks(data_dir, layout::kKeyring);
  const bool is_sealed = is_new ? wants_sealed : known == nullptr || known->sealed;
  if (is_sealed != wants_sealed) return encryption_differs(data_dir, is_sealed);
  if (!is_sealed) return Status();
  if (is_new) {
    keyring_ = std::make_unique<seal::Keyring>();
    return Status();
  }
  Result<Unwrapped> found = read(master);
  if (found.status().code() == Code::kNotFound) {
    return {Code::kNotFound,
            found.status().message() + ", and the data cannot be decrypted without it"};
  }
  if (!found) return found.status();
  keyring_ = std::move(found->keyring);
  return Status();
}

Status KeyringFile::update(const MasterKeys& master) {
  if ((master.key != nullptr) != (keyring_ != nullptr)) {
    return encryption_differs(data_dir_, keyring_ != nullptr);
  }
  if (keyring_ == nullptr) return Status();
  if (keyring_->size() == 0) return write(*master.key);
  const Result<Unwrapped> found = read(master);
  if (!found) return found.status();
  // The sizes differ if an earlier write() failed after it had replaced the file.
  if (found->by_old_key || found->keyring->size() != keyring_->size()) {
    if (Status s = write(*master.key); !s.ok()) return s;
    KVS_LOG(kInfo, "server", "changed the master key of {}: data_keys={}", path(),
            keyring_->size());
  }
  if (master.old_key) KVS_LOG(kInfo, "server", "encryption.old_key is no longer needed: remove it");
  return Status();
}

Status KeyringFile::write(const seal::Key& master) {
  const bool is_full = keyring_->size() == seal::Keyring::kKeysMax;
  const seal::KeyPtr next = is_full ? nullptr : seal::Key::random();
  const std::string text = encode_keyring(keyring_->wrap(master, next.get()));
  if (Status s = write_node_file(data_dir_, layout::kKeyring, text); !s.ok()) return s;
  if (is_full) {
    KVS_LOG(kWarn, "server", "{} is full, so new data keeps the previous data key; {}", path(),
            rebuild_advice(data_dir_));
  } else {
    keyring_->add(next);
  }
  return Status();
}

}  // namespace kvstore::node::runtime
