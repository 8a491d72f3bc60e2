#include "host/key_source.hpp"

#include <array>
#include <cstdlib>
#include <cstring>
#include <iterator>
#include <sstream>
#include <vector>

#include <kvstore/sdk/text/base64.hpp>

#include <fmt/core.h>

#include "host/child_program.hpp"
#include "host/config_fields.hpp"
#include "host/secret_file.hpp"

namespace kvstore::host {
namespace {

Result<seal::KeyPtr> from_command(const std::string& line, std::chrono::milliseconds timeout) {
  std::istringstream stream(line);
  const std::vector<std::string> words(std::istream_iterator<std::string>(stream), {});
  std::array<char, 256> buffer{};
  std::span<char> text = buffer;
  const Status status = ChildProgram{words, timeout}.run(&text);
  Result<seal::KeyPtr> key =
      status.ok() ? seal::Key::parse({text.data(), text.size()}, "the output of " + words.front())
                  : status;
  ::explicit_bzero(buffer.data(), buffer.size());
  return key;
}

Status check_key_source(const std::string& source) {
  if (source.empty()) return Status();
  for (const std::string_view kind : {"file:", "credential:", "command:", "env:"}) {
    if (!source.starts_with(kind)) continue;
    if (source.find_first_not_of(" \t\n\v\f\r", kind.size()) != source.npos) return Status();
  }
  return invalid(
      "must name the source of the key, not the key itself: use file:PATH, credential:NAME, "
      "command:PATH ARGS or env:NAME");
}

}  // namespace

Status check_key_sources(const EncryptionConfig& config) {
  Status status;
  const auto check = [&](const char* name, const std::string& source) {
    const Status one = check_key_source(source);
    if (!one.ok()) status = invalid(fmt::format("/encryption/{}: {}", name, one.message()));
  };
  check("key", config.key);
  check("old_key", config.old_key);
  check("restore_key", config.restore_key);
  return status;
}

Status check_old_key(const Config& config) {
  if (config.encryption.old_key.empty() || !config.encryption.key.empty()) return Status();
  return invalid("/encryption/old_key: is set without encryption.key; set that to the new key");
}

Result<seal::KeyPtr> KeySources::load(const std::string& source) {
  if (Status s = check_key_source(source); !s.ok()) return s;
  if (source.empty()) return seal::KeyPtr();
  const std::string rest = source.substr(source.find(':') + 1);
  if (source.starts_with("env:")) return from_environment(rest);
  if (source.starts_with("command:")) return from_command(rest, command_timeout_);
  const std::string& name = source.starts_with("file:") ? rest : source;
  const Result<Secret> text = read_secret_file(name);
  if (!text) return text.status();
  return seal::Key::parse(text->view(), name);
}

std::vector<Secret> KeySources::erased_variables() const {
  std::vector<Secret> variables;
  for (const auto& [name, key] : environment_) {
    std::string text = name + '=';
    text.reserve(text.size() + sdk::base64_length(key->bytes().size()));  // leaves no other copy
    sdk::base64_append(key->bytes(), &text);
    variables.emplace_back(std::string_view(text.c_str(), text.size() + 1));
    ::explicit_bzero(text.data(), text.size());
  }
  return variables;
}

Result<seal::KeyPtr> KeySources::from_environment(const std::string& name) {
  if (const auto known = environment_.find(name); known != environment_.end()) return known->second;
  char* value = std::getenv(name.c_str());
  if (value == nullptr) return invalid(fmt::format("the environment variable {} is not set", name));
  Result<seal::KeyPtr> key = seal::Key::parse(value, "the environment variable " + name);
  // /proc/PID/environ shows this memory, which unsetenv() would not change.
  ::explicit_bzero(value, std::strlen(value));
  if (key) environment_[name] = *key;
  return key;
}

}  // namespace kvstore::host
