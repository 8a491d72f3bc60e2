// Goal: keys come only from safe sources, the keyring stays bounded and usable, and secret options
// appear in no message.
// Method: real files and commands in a temporary directory.
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include <doctest/doctest.h>

#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "host/key_source.hpp"
#include "host/secret_file.hpp"
#include "runtime/disk/keyring_file.hpp"
#include "support/temp_dir.hpp"

namespace kvstore::keys_test {
namespace {

using node::runtime::KeyringFile;
using seal::Key;

const std::string kText = "QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=";

struct Files : test::TempDir {
  std::string write(const std::string& name, const std::string& text, unsigned mode = 0600) const {
    const std::string file = path() + "/" + name;
    std::filesystem::remove(file);
    std::ofstream(file, std::ios::binary) << text;
    std::filesystem::permissions(file, std::filesystem::perms(mode));
    return file;
  }
  std::string script(const std::string& line) const {
    return "command:/bin/sh " + write("script", line);
  }
  // Returns the key's bytes or the error.
  std::string load(const std::string& source) {
    const Result<seal::KeyPtr> key = sources.load(source);
    return key ? std::string((*key)->bytes()) : key.status().message();
  }

  host::KeySources sources{std::chrono::seconds(120)};
  const std::string key_bytes = std::string(32, 'A');
};

}  // namespace

TEST_CASE_FIXTURE(Files, "a secret file must be private and small") {
  CHECK(host::read_secret_file(write("s", "a b\r\n", 0440)).value().view() == "a b\r\n");
  const std::string file = write("s", "secret", 0604);
  CHECK(host::read_secret_file(file).status().message() ==
        file + " is accessible to other users (mode 0604): run chmod 600 " + file);
  CHECK_FALSE(host::read_secret_file(write("s", "secret", 0602)).ok());
  const std::string largest(host::kSecretBytesMax, 'x');
  CHECK(host::read_secret_file(write("s", largest)).value().view() == largest);
  CHECK(host::read_secret_file(write("s", largest + "x")).status().code() == Code::kInvalid);
  CHECK(host::read_secret_file(path() + "/none").status().code() == Code::kNotFound);
}

TEST_CASE_FIXTURE(Files, "keys come from files and credentials") {
  CHECK(load("file:" + write("k", kText + "\n")) == key_bytes);
  ::unsetenv("CREDENTIALS_DIRECTORY");
  CHECK(load("credential:k").starts_with("credential:k needs $CREDENTIALS_DIRECTORY"));
  ::setenv("CREDENTIALS_DIRECTORY", path().c_str(), 1);
  CHECK(load("credential:k") == key_bytes);
  CHECK(load("credential:../k") ==
        "invalid credential 'credential:../k': use a name without a slash");
  for (const std::string& bad : {kText, std::string("command: "), std::string("env:")}) {
    CHECK(load(bad).starts_with("must name the source of the key, not the key itself: use file:"));
  }
}

TEST_CASE_FIXTURE(Files, "a variable is erased, and its key stays available") {
  CHECK(load("env:KVS_TEST_KEY") == "the environment variable KVS_TEST_KEY is not set");
  ::setenv("KVS_TEST_KEY", kText.c_str(), 1);
  CHECK(load("env:KVS_TEST_KEY") == key_bytes);
  CHECK(std::string(std::getenv("KVS_TEST_KEY")).empty());
  CHECK(load("env:KVS_TEST_KEY") == key_bytes);
}

TEST_CASE_FIXTURE(Files, "a command must print a key and succeed in time") {
  CHECK(load(script("echo $2") + "  first " + kText) == key_bytes);
  CHECK(load(script("echo " + kText + "; exit 3")) == "/bin/sh failed with exit status 3");
  CHECK(load(script("kill -9 $$")) == "/bin/sh was killed by signal 9");
  CHECK(load(script("echo secret")).starts_with("the output of /bin/sh is not a key of 32 bytes"));
  CHECK(load("command:/no/such secret") == "cannot run /no/such: No such file or directory");
  for (const char* endless : {"sleep 1000", "yes"}) {
    CHECK(
        host::KeySources(std::chrono::milliseconds(50)).load(script(endless)).status().message() ==
        "/bin/sh did not exit within 50 ms");
  }
}

TEST_CASE_FIXTURE(Files, "a full keyring still accepts a new master key") {
  const seal::KeyPtr first = Key::random(), second = Key::random(), third = Key::random();
  seal::Keyring keys;
  while (keys.size() < seal::Keyring::kKeysMax - 1) keys.add(Key::random());
  std::string text = "KVSKEYS\n";
  Encoder(&text).u32(1);
  text += keys.wrap(*first, nullptr);
  Encoder(&text).u32(crc32c(0, text));
  write("keyring", text);
  KeyringFile file, again;
  REQUIRE(file.open(path(), nullptr, {first, {}, {}}).ok());
  CHECK(file.update({second, first, {}}).ok());
  CHECK(file.keyring()->size() == seal::Keyring::kKeysMax);
  CHECK(file.update({third, second, {}}).ok());
  REQUIRE(again.open(path(), nullptr, {third, {}, {}}).ok());
  CHECK(again.keyring()->size() == seal::Keyring::kKeysMax);
}

TEST_CASE_FIXTURE(Files, "a data key is not used before it is durable") {
  const seal::KeyPtr first = Key::random(), second = Key::random();
  KeyringFile file;
  REQUIRE(file.open(path(), nullptr, {first, {}, {}}).ok());
  REQUIRE(file.update({first, {}, {}}).ok());
  std::filesystem::create_directory(path() + "/keyring.tmp");
  CHECK(file.update({second, first, {}}).code() == Code::kIo);
  CHECK(file.keyring()->size() == 1);
  std::filesystem::remove(path() + "/keyring.tmp");
  for (int i = 0; i < 2; ++i) {
    CHECK(file.update({second, first, {}}).ok());
    CHECK(file.keyring()->size() == 2);
  }
  // Without node.json, the keyring shows that a first start with encryption was interrupted.
  CHECK(KeyringFile().open(path(), nullptr, {}).code() == Code::kIncompatible);
}

TEST_CASE("errors hide the secret options of a plugin") {
  const char* schema =
      R"({"definitions": {"pin": {"type": "string", "minLength": 9, "writeOnly": true}},
    "properties": {"pin": {"$ref": "#/definitions/pin"},
      "list": {"items": {"allOf": [{"$ref": "#/definitions/pin"}]}},
      "map": {"additionalProperties": {"type": "string", "writeOnly": true}},
      "login": {"maxProperties": 1, "properties": {"pin": {"writeOnly": true}}},
      "port": {"type": "integer"}}})";
  const auto error = [&](const char* options) {
    return host::validate_options(schema, options, "/options").message();
  };
  CHECK(error(R"({"pin": "4711"})") ==
        R"(/options/pin: the secret value "***" does not match the schema; correct it)");
  for (const char* options : {R"({"list": [4711]})", R"({"map": {"a/b": 4711}})",
                              R"({"login": {"pin": 4711, "user": 1}})"}) {
    CAPTURE(error(options));
    CHECK(error(options).find("***") != std::string::npos);
    CHECK(error(options).find("4711") == std::string::npos);
  }
  CHECK(error(R"({"port": "4711"})").ends_with("\"4711\""));
  for (const char* text :
       {R"({"log": {"options": {"pin": "4711\x"}}})", R"({"apis": {"options": {"pin": 4711}}})"}) {
    const Status status = host::ConfigBuilder().add_text("a.json", text);
    CHECK_FALSE(status.ok());
    CHECK(status.message().find("4711") == std::string::npos);
  }
}

}  // namespace kvstore::keys_test
