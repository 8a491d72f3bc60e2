#include "host/tls/files.hpp"

#include <cerrno>
#include <cstdio>
#include <cstring>

#include <fmt/core.h>
#include <openssl/err.h>

#include "host/tls/self_signed.hpp"
#include "seal/sha256.hpp"

namespace kvstore::host::tls {
namespace {

Status read_text(const std::string& path, std::string* text) {
  struct Close {
    void operator()(std::FILE* file) const { std::fclose(file); }
  };
  const std::unique_ptr<std::FILE, Close> file(std::fopen(path.c_str(), "rbe"));
  char buffer[16 << 10];
  while (file != nullptr && text->size() <= kFileBytesMax) {
    const size_t size = std::fread(buffer, 1, sizeof buffer, file.get());
    if (std::ferror(file.get()) != 0) break;
    if (size == 0) return Status();
    text->append(buffer, size);
  }
  if (text->size() > kFileBytesMax) {
    return invalid(fmt::format("{} has more than {} bytes", path, kFileBytesMax));
  }
  return {errno == ENOENT ? Code::kNotFound : Code::kIo,
          fmt::format("{} cannot be read: {}", path, std::strerror(errno))};
}

struct Source {
  const char* key;
  const std::string& configured;
  const char* name_in_dir;

  Result<std::string> path(const std::string& dir) const {
    return resolve_file_name(configured.empty() ? dir + '/' + name_in_dir : configured);
  }
  Status with_remedy(const Status& status) const {
    if (status.code() != Code::kNotFound) return status;
    return invalid(
        fmt::format("{}; check tls.{}", status.message(), configured.empty() ? "dir" : key));
  }
};

Status read_file(const Source& source, const std::string& dir, bool optional, File* out) {
  const bool may_be_absent = optional && source.configured.empty();
  if (may_be_absent && dir.empty()) return Status();
  const Result<std::string> path = source.path(dir);
  if (!path) return path.status();
  const Status status = read_text(*path, &out->text);
  if (may_be_absent && status.code() == Code::kNotFound) return Status();
  out->path = *path;
  return source.with_remedy(status);
}

template <typename T>
Status parse_into(Result<T> (*parse)(std::string_view, const std::string&), std::string_view text,
                  const std::string& path, T* out) {
  if (path.empty()) return Status();
  Result<T> parsed = parse(text, path);
  if (parsed) *out = std::move(*parsed);
  return parsed.status();
}

Status read_pair(const Source& cert, const Source& key, const TlsConfig& c, PairFiles* out,
                 std::vector<std::string>* warnings) {
  if (Status status = read_file(cert, c.dir, false, &out->cert); !status.ok()) return status;
  const Result<std::string> path = key.path(c.dir);
  if (!path) return path.status();
  Result<Secret> secret = read_key_file(*path, c.allow_readable_keys, warnings);
  if (!secret) return key.with_remedy(secret.status());
  out->key_path = *path;
  out->key = std::move(*secret);
  return Status();
}

Status parse_pair(const PairFiles& f, Pair* out) {
  out->cert_path = f.cert.path;
  Status status = parse_into(parse_certificates, f.cert.text, f.cert.path, &out->chain);
  if (status.ok()) status = parse_into(parse_key, f.key.view(), f.key_path, &out->key);
  if (!status.ok() || out->chain.empty()) return status;
  if (X509_check_private_key(out->chain[0].get(), out->key.get()) == 1) return Status();
  ERR_clear_error();
  return invalid(fmt::format("{} is not the key of {}; install the two files as a pair", f.key_path,
                             f.cert.path));
}

}  // namespace

std::string Files::digest() const {
  using seal::sha256;
  std::string all = sha256(node.key.view()) + sha256(api.key.view());
  for (const File* file : {&ca, &node.cert, &api.cert, &client_ca, &crl}) {
    all += sha256(file->path) + sha256(file->text);
  }
  return sha256(all);
}

Result<Files> read_files(const TlsConfig& c) {
  Files files;
  Status status;
  if (c.has_files()) {
    status = read_file({"ca_file", c.ca_file, "ca.crt"}, c.dir, false, &files.ca);
    if (!status.ok()) return status;
    status = read_pair({"cert_file", c.cert_file, "node.crt"}, {"key_file", c.key_file, "node.key"},
                       c, &files.node, &files.warnings);
  } else {
    files.node = self_signed_pair();
    files.ca = files.node.cert;
  }
  if (c.self_signed_api) files.api = self_signed_pair();
  if (status.ok() && !c.api_cert_file.empty()) {
    status = read_pair({"api_cert_file", c.api_cert_file, ""}, {"api_key_file", c.api_key_file, ""},
                       c, &files.api, &files.warnings);
  }
  if (!status.ok()) return status;
  status = read_file({"client_ca_file", c.client_ca_file, "client-ca.crt"}, c.dir, true,
                     &files.client_ca);
  if (!status.ok()) return status;
  status = read_file({"crl_file", c.crl_file, "crl.pem"}, c.dir, true, &files.crl);
  if (!status.ok()) return status;
  return files;
}

Result<std::shared_ptr<const Material>> parse_files(const Files& f) {
  auto m = std::make_shared<Material>();
  m->digest = f.digest();
  m->ca_path = f.ca.path;
  for (const Status& status :
       {parse_into(parse_certificates, f.ca.text, f.ca.path, &m->cas), parse_pair(f.node, m.get()),
        parse_pair(f.api, &m->api),
        parse_into(parse_certificates, f.client_ca.text, f.client_ca.path, &m->client_cas),
        parse_into(parse_crls, f.crl.text, f.crl.path, &m->crls)}) {
    if (!status.ok()) return status;
  }
  return std::shared_ptr<const Material>(std::move(m));
}

}  // namespace kvstore::host::tls
