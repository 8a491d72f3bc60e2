// Goal: a message opens only unchanged, with its key and its context, and no nonce repeats.
// Method: seals messages, then changes each byte; reads the salts and counters from the output.
#include "seal/cipher.hpp"

#include <set>
#include <thread>

#include <doctest/doctest.h>

#include "seal/keyring.hpp"

namespace kvstore::cipher_test {
using seal::Key;
using seal::Keyring;

namespace {

std::string sealed(seal::Sealer* sealer, const Key& key, Bytes text) {
  std::string out(text.size() + seal::kOverheadBytes, '\0');
  sealer->seal(key, {"con", "text"}, {text}, out.data());
  return out;
}

std::string stored(const Keyring& keyring, seal::Sealer* sealer, Bytes text) {
  std::string out(text.size() + seal::kValueOverheadBytes, '\0');
  keyring.seal(sealer, {"context"}, {text}, out.data());
  return out;
}

bool opens_as(const Keyring& keyring, Bytes value, Bytes text) {
  std::string out(value.size(), '\0');
  return keyring.open({"context"}, value, out.data()) && out.starts_with(text);
}

size_t count_salts(seal::UseLimits limits, size_t messages, Bytes text) {
  const auto key = Key::random();
  seal::Sealer sealer(limits);
  seal::Opener opener;
  std::set<std::string> salts, nonces;
  for (size_t i = 0; i < messages; ++i) {
    const std::string message = sealed(&sealer, *key, text);
    std::string out(text.size(), '\0');
    CHECK(opener.open(*key, {"context"}, message, out.data()));
    salts.insert(message.substr(0, seal::kSaltBytes));
    CHECK(nonces.insert(message.substr(0, seal::kSaltBytes + 4)).second);
  }
  return salts.size();
}

}  // namespace

TEST_CASE("a message opens only with its key and context") {
  const auto key = Key::random();
  seal::Sealer sealer;
  seal::Opener opener;
  for (const std::string text : {"", "a", "more than one block of sixteen bytes"}) {
    const std::string message = sealed(&sealer, *key, text);
    std::string out(text.size(), '\0');
    CHECK_FALSE(opener.open(*key, {"other"}, message, out.data()));
    CHECK_FALSE(opener.open(*Key::random(), {"context"}, message, out.data()));
    CHECK(opener.open(*key, {"context"}, message, out.data()));
    CHECK(out == text);
  }
}

TEST_CASE("every changed bit and every truncation of a stored value is detected") {
  Keyring keyring;
  keyring.add(Key::random());
  keyring.add(Key::random());
  seal::Sealer sealer;
  const std::string value = stored(keyring, &sealer, "value");
  for (size_t bit = 0; bit < value.size() * 8; ++bit) {
    std::string changed = value;
    changed[bit / 8] = static_cast<char>(changed[bit / 8] ^ (1 << bit % 8));
    CHECK_FALSE(opens_as(keyring, changed, ""));
    CHECK_FALSE(opens_as(keyring, value.substr(0, bit / 8), ""));
  }
  CHECK(opens_as(keyring, value, "value"));
}

TEST_CASE("a derived key is replaced at its limits") {
  CHECK(count_salts({}, 30, "0123456789") == 1);
  CHECK(count_salts({.messages_max = 3}, 30, "0123456789") == 10);
  CHECK(count_salts({.bytes_max = 50}, 30, "0123456789") == 6);
}

TEST_CASE("two writers with the same key share no salt") {
  const auto key = Key::random();
  seal::Sealer one, other;
  CHECK(sealed(&one, *key, "").substr(0, seal::kSaltBytes) !=
        sealed(&other, *key, "").substr(0, seal::kSaltBytes));
}

TEST_CASE("a key is 32 bytes in base64") {
  const std::string text = "QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=";
  CHECK(Key::parse(text + "\r\n", "k").value()->bytes() == std::string(32, 'A'));
  for (const std::string& bad : {std::string(), text.substr(4), text.substr(0, 43) + "A",
                                 text.substr(0, 42) + "==", "!" + text.substr(1), text + text}) {
    CHECK(Key::parse(bad, "k").status().message() ==
          "k is not a key of 32 bytes in base64: create one with openssl rand -base64 32");
  }
}

TEST_CASE("a new data key is used at once, and older values stay readable") {
  Keyring keyring;
  keyring.add(Key::random());
  const auto master = Key::random();
  const std::string wrapped = keyring.wrap(*master, nullptr);
  seal::Sealer sealer;
  const std::string before = stored(keyring, &sealer, "before");
  std::jthread adder([&] {
    for (int i = 0; i < 300; ++i) keyring.add(Key::random());
  });
  for (int i = 0; i < 300; ++i) CHECK(opens_as(keyring, stored(keyring, &sealer, "v"), "v"));
  adder.join();
  const std::string after = stored(keyring, &sealer, "after");
  CHECK(opens_as(keyring, before, "before"));
  CHECK(opens_as(keyring, after, "after"));
  const auto old = Keyring::unwrap(*master, wrapped);
  REQUIRE(old != nullptr);
  CHECK(opens_as(*old, before, "before"));
  CHECK_FALSE(opens_as(*old, after, ""));
  CHECK(Keyring::unwrap(*Key::random(), wrapped) == nullptr);
}

}  // namespace kvstore::cipher_test
