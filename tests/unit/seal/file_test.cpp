// Goal: an encrypted file yields exactly its plaintext, or an error that names the problem.
// Method: writes files, then cuts, changes and reorders their frames.
#include <doctest/doctest.h>

#include "seal/sealed_file.hpp"

namespace kvstore::file_test {
namespace {

using seal::kFrameBytes;

constexpr size_t kHeader = 60;
constexpr size_t kFrame = 4 + kFrameBytes + seal::kOverheadBytes;

std::string pattern(size_t size) {
  std::string text(size, '\0');
  for (size_t i = 0; i < size; ++i) text[i] = static_cast<char>('a' + i % 23);
  return text;
}

std::string encrypt(const seal::KeyPtr& key, Bytes text) {
  seal::FileWriter writer(key);
  std::string file;
  for (size_t at = 0; at < text.size(); at += 50'000) file += writer.feed(text.substr(at, 50'000));
  return file += writer.finish();
}

// Returns the plaintext, or the error after "error: ".
std::string decrypt(const seal::KeyPtr& key, Bytes file, size_t piece = 1 << 20) {
  seal::FileReader reader(key, "--key");
  std::string text;
  const auto sink = [&](Bytes more) {
    text += more;
    return Status();
  };
  for (size_t at = 0; at < file.size(); at += piece)
    (void)reader.feed(file.substr(at, piece), sink);
  const Status status = reader.finish(sink);
  return status.ok() ? text : "error: " + status.message();
}

}  // namespace

TEST_CASE("files of any size are read in pieces of any size") {
  const auto key = seal::Key::random();
  for (const size_t size : {size_t{0}, size_t{3}, kFrameBytes, 2 * kFrameBytes + 1}) {
    const std::string text = pattern(size);
    for (const size_t piece : {size_t{7}, size_t{1} << 20}) {
      CHECK(decrypt(key, encrypt(key, text), piece) == text);
      CHECK(decrypt(nullptr, text, piece) == text);
    }
  }
}

TEST_CASE("the key must fit the file") {
  const auto key = seal::Key::random();
  const std::string file = encrypt(key, "text");
  CHECK(decrypt(nullptr, file) == "error: the file is encrypted: name its key with --key");
  CHECK(decrypt(seal::Key::random(), file) ==
        "error: the file was encrypted with another key: name that key with --key");
  CHECK(decrypt(key, pattern(100)) ==
        "error: the file is not encrypted: remove --key if you trust it");
}

TEST_CASE("every changed byte and every truncation of a file is detected") {
  const auto key = seal::Key::random();
  const std::string file = encrypt(key, "text");
  for (size_t i = 0; i < file.size(); ++i) {
    std::string changed = file;
    changed[i] ^= 1;
    const std::string result = decrypt(key, changed);
    CHECK(result.starts_with("error: "));
    CHECK(result.find("another key") == result.npos);
    CHECK(decrypt(key, file.substr(0, i)) ==
          "error: the encrypted file is truncated after 0 frames");
  }
  CHECK(decrypt(key, file + "x") == "error: bytes after the last encrypted frame");
}

TEST_CASE("frames cannot be removed, reordered or taken from another file") {
  const auto key = seal::Key::random();
  const std::string text = pattern(2 * kFrameBytes + 1);
  const std::string file = encrypt(key, text), head = file.substr(0, kHeader);
  const auto frame = [&](size_t i) { return file.substr(kHeader + i * kFrame, kFrame); };
  const std::string first_is_bad = "error: encrypted frame 0 is damaged or out of order";
  CHECK(decrypt(key, head + frame(0) + frame(1) + frame(2)) == text);
  CHECK(decrypt(key, head + frame(0) + frame(1)) ==
        "error: the encrypted file is truncated after 2 frames");
  CHECK(decrypt(key, head + frame(1) + frame(0) + frame(2)) == first_is_bad);
  CHECK(decrypt(key, head + frame(0) + frame(2)) ==
        "error: encrypted frame 1 is damaged or out of order");
  CHECK(decrypt(key, head + encrypt(key, text).substr(kHeader)) == first_is_bad);
  std::string marked_as_last = frame(0);
  marked_as_last[3] = '\x80';
  CHECK(decrypt(key, head + marked_as_last) == first_is_bad);
}

}  // namespace kvstore::file_test
