#include "directory.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <set>

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/durable_output.hpp"

namespace kvstore::cert {
namespace {

namespace fs = std::filesystem;

constexpr size_t kFileBytesMax = 16 << 20;
constexpr size_t kNameBytesMax = 64;
constexpr const char* kBundle = "ca.crt";
constexpr const char* kCaKey = "ca.key";
constexpr const char* kNextCaKey = "ca-next.key";
constexpr const char* kCrl = "crl.pem";
constexpr const char* kIssued = "issued.pem";

[[noreturn]] void fail_on(const fs::path& path) {
  throw Failure(path.string() + ": " + std::strerror(errno));
}

void expect(const Status& status) {
  if (!status.ok()) throw Failure(status.message());
}

void make_private_directory(const fs::path& path) {
  if (::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) fail_on(path);
}

std::string stem_of(Kind kind) {
  return kind == Kind::kNode ? "node" : "client";
}

bool is_name(const std::string& name, std::string_view letters) {
  const auto is_alphanumeric = [&](char c) {
    return (c >= '0' && c <= '9') || letters.find(c) != letters.npos;
  };
  return !name.empty() && name.size() <= kNameBytesMax && is_alphanumeric(name.front()) &&
         std::ranges::all_of(
             name, [&](char c) { return is_alphanumeric(c) || c == '.' || c == '-' || c == '_'; });
}

}  // namespace

bool is_subject_name(const std::string& name) {
  const bool is_file_name = name.ends_with(".crt") || name.ends_with(".key") ||
                            name.ends_with(".pem") || name.ends_with(".tmp");
  return is_name(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ") && !is_file_name;
}

bool is_cluster_name(const std::string& name) {
  return is_name(name, "abcdefghijklmnopqrstuvwxyz");
}

std::string read_file(const fs::path& path) {
  std::ifstream in(path, std::ios::binary);
  if (!in) fail_on(path);
  std::string out;
  char chunk[4096];
  while (in.read(chunk, sizeof chunk) || in.gcount() > 0) {
    out.append(chunk, static_cast<size_t>(in.gcount()));
    if (out.size() > kFileBytesMax) throw Failure(path.string() + " is larger than 16 MiB");
  }
  if (in.bad()) fail_on(path);
  return out;
}

Directory::Directory(fs::path path) : path_(std::move(path)) {
  lock_ = sdk::Fd(::open(path_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (lock_.get() < 0 && errno == ENOENT) {
    throw Failure(path_.string() + " does not exist: run 'cert init' first, or pass --dir");
  }
  if (lock_.get() < 0) fail_on(path_);
  while (::flock(lock_.get(), LOCK_EX) != 0 && errno == EINTR) {
  }
}

void Directory::init(const std::string& cluster, const std::vector<Subject>& subjects,
                     std::chrono::seconds ttl) {
  for (const char* file : {kCaKey, kBundle, kNextCaKey}) {
    if (!fs::exists(fs::symlink_status(path_ / file))) continue;
    throw Failure((path_ / file).string() +
                  " exists, and a CA is never overwritten: add certificates with 'cert node' and "
                  "'cert user', or choose another --dir");
  }
  check_new(subjects);
  for (const Subject& subject : subjects) {
    if (!fs::exists(path_ / subject.name / (stem_of(subject.kind) + ".key"))) continue;
    throw Failure((path_ / subject.name).string() + " already has a key: choose another --dir");
  }
  authorities_ = {make_authority(cluster)};
  write(path_ / kCaKey, to_pem(authorities_.front().key));
  publish();
  for (const Subject& subject : subjects) store(subject, authorities_.front(), nullptr, ttl);
}

void Directory::add(const std::vector<Subject>& subjects, std::chrono::seconds ttl) {
  load();
  check_new(subjects);
  // The nodes may not trust a new CA until the operator has started to renew.
  const bool is_in_use =
      std::ranges::any_of(holders_, [&](const Holder& holder) { return uses_newest(holder); });
  const Authority& authority = require_key(is_in_use ? authorities_.back() : authorities_.front());
  for (const Subject& subject : subjects) store(subject, authority, nullptr, ttl);
}

void Directory::renew(const std::vector<std::string>& names, bool new_keys,
                      std::chrono::seconds ttl) {
  load();
  for (const std::string& name : names) {
    if (require_holder(name).is_active) continue;
    throw Failure("the certificate of '" + name +
                  "' is revoked or from another CA: replace it with 'cert node' or 'cert user'");
  }
  std::vector<std::pair<Subject, Key>> renewals;
  for (const Holder& holder : holders_) {
    const Subject& subject = holder.subject;
    if (!holder.is_active || (!names.empty() && std::ranges::count(names, subject.name) == 0)) {
      continue;
    }
    const fs::path file = path_ / subject.name / (stem_of(subject.kind) + ".key");
    Key key = new_keys ? nullptr : parse_key(read_file(file), file);
    if (key && !matches(holder.certificate, key)) {
      throw Failure(file.string() + " does not match its certificate: pass --new-key");
    }
    renewals.emplace_back(subject, std::move(key));
  }
  const Authority& authority = require_key(authorities_.back());
  publish();  // completes an interrupted 'rotate-ca begin'
  for (const auto& [subject, key] : renewals) store(subject, authority, key, ttl);
}

void Directory::revoke(const std::vector<std::string>& names) {
  load();
  // A renewal leaves earlier certificates valid, so all of them are revoked.
  std::vector<Certificate> certificates = issued_;
  for (const Holder& holder : holders_) certificates.push_back(holder.certificate);
  for (const std::string& name : names) {
    bool is_known = false;
    for (const Certificate& certificate : certificates) {
      const Description description = describe(certificate);
      if (description.common_name != name) continue;
      is_known = true;
      if (std::ranges::count(revoked_, description.serial) == 0) {
        revoked_.push_back(description.serial);
      }
    }
    if (!is_known) require_holder(name);
  }
  std::ranges::sort(revoked_);
  publish();
}

void Directory::begin_rotation() {
  load();
  if (is_rotating()) {
    throw Failure(
        "a rotation has already begun: continue with 'cert renew' and 'cert rotate-ca finish'");
  }
  authorities_.push_back(make_authority(cluster()));
  write(path_ / kNextCaKey, to_pem(authorities_.back().key));
  publish();
}

void Directory::finish_rotation() {
  load();
  if (!is_rotating()) throw Failure("no rotation has begun: run 'cert rotate-ca begin' first");
  std::string waiting;
  for (const Holder& holder : holders_) {
    if (!holder.is_active || uses_newest(holder)) continue;
    waiting += (waiting.empty() ? "" : ", ") + holder.subject.name;
  }
  if (!waiting.empty()) {
    throw Failure("the old CA signed the certificates of " + waiting +
                  ": run 'cert renew' and distribute them first");
  }
  authorities_ = {require_key(authorities_.back())};
  // The old CA leaves the top-level bundle last, so that an interrupted run can be repeated.
  const std::string list = crl();
  for (const Holder& holder : holders_) publish_to(path_ / holder.subject.name, list);
  write(path_ / kCaKey, to_pem(authorities_.front().key));
  fs::remove(path_ / kNextCaKey);
  publish_to(path_, list);
}

void Directory::load() {
  load_authorities();
  if (const fs::path file = path_ / kCrl; fs::exists(file)) {
    revoked_ = parse_revoked(read_file(file), file);
  }
  if (const fs::path file = path_ / kIssued; fs::exists(file)) {
    issued_ = parse_certificates(read_file(file), file);
    std::erase_if(issued_, [](const Certificate& certificate) {
      return describe(certificate).not_after < std::time(nullptr);
    });
  }
  std::set<std::string> names;
  for (const auto& entry : fs::directory_iterator(path_)) {
    if (entry.is_directory()) names.insert(entry.path().filename());
  }
  for (const std::string& name : names) {
    for (const Kind kind : {Kind::kNode, Kind::kUser}) {
      if (auto holder = load_holder(name, kind)) holders_.push_back(std::move(*holder));
    }
  }
}

void Directory::load_authorities() {
  if (!fs::exists(path_ / kCaKey)) {
    throw Failure((path_ / kCaKey).string() +
                  " does not exist: pass the directory of 'cert init' as --dir");
  }
  std::vector<Key> keys;
  for (const fs::path& file : {path_ / kCaKey, path_ / kNextCaKey}) {
    if (fs::exists(file)) keys.push_back(parse_key(read_file(file), file));
  }
  const fs::path bundle = path_ / kBundle;
  for (const Certificate& certificate : parse_certificates(read_file(bundle), bundle)) {
    if (!is_cluster_name(describe(certificate).organization) || authorities_.size() == 2) {
      throw Failure(bundle.string() + " has a CA that was not created by 'cert init'");
    }
    const auto key =
        std::ranges::find_if(keys, [&](const Key& each) { return matches(certificate, each); });
    authorities_.push_back({certificate, key != keys.end() ? *key : nullptr});
  }
}

std::optional<Directory::Holder> Directory::load_holder(const std::string& name, Kind kind) const {
  const fs::path file = path_ / name / (stem_of(kind) + ".crt");
  if (!is_subject_name(name) || !fs::exists(file)) return std::nullopt;
  const Certificate certificate = parse_certificates(read_file(file), file).front();
  const Description description = describe(certificate);
  // A renewal must not turn a copied certificate into one for another identity.
  if (!description.uri.ends_with((kind == Kind::kNode ? "/node/" : "/user/") + name)) {
    throw Failure(file.string() + " is not a certificate of '" + name + "': move it out of " +
                  path_.string());
  }
  const bool is_signed = std::ranges::any_of(authorities_, [&](const Authority& authority) {
    return is_issued_by(certificate, authority.certificate);
  });
  return Holder{{kind, name, description.hosts},
                certificate,
                is_signed && std::ranges::count(revoked_, description.serial) == 0};
}

const Directory::Holder* Directory::find(const std::string& name) const {
  const auto found = std::ranges::find_if(
      holders_, [&](const Holder& holder) { return holder.subject.name == name; });
  return found == holders_.end() ? nullptr : &*found;
}

const Directory::Holder& Directory::require_holder(const std::string& name) const {
  if (const Holder* holder = find(name)) return *holder;
  throw Failure("'" + name + "' has no certificate: 'cert show " + path_.string() + "' lists them");
}

bool Directory::uses_newest(const Holder& holder) const {
  return is_issued_by(holder.certificate, authorities_.back().certificate);
}

const Authority& Directory::require_key(const Authority& authority) const {
  if (authority.key) return authority;
  throw Failure(path_.string() + " has no key for '" + describe(authority.certificate).common_name +
                "': restore the key, or repeat an interrupted 'cert rotate-ca finish'");
}

void Directory::check_new(const std::vector<Subject>& subjects) const {
  std::set<std::string> names;
  for (const Subject& subject : subjects) {
    if (!names.insert(subject.name).second) {
      throw Failure("the name '" + subject.name + "' is used twice");
    }
    const Holder* holder = find(subject.name);
    if (holder == nullptr) continue;
    if (holder->subject.kind != subject.kind) {
      throw Failure("a node and a user cannot both have the name '" + subject.name + "'");
    }
    if (holder->is_active) {
      throw Failure("'" + subject.name + "' has a certificate: extend it with 'cert renew', or " +
                    "remove " + (path_ / subject.name).string() + " to change its hosts");
    }
  }
}

// A null `key` is replaced by a new one.
void Directory::store(const Subject& subject, const Authority& authority, Key key,
                      std::chrono::seconds ttl) {
  const bool is_new_key = key == nullptr;
  if (is_new_key) key = make_key();
  const Certificate certificate = issue(authority, subject, key, ttl);
  issued_.push_back(certificate);
  write(path_ / kIssued, to_pem(issued_));
  const fs::path folder = path_ / subject.name;
  make_private_directory(folder);
  // The CA must be trusted before its certificate appears.
  publish_to(folder, crl());
  if (is_new_key) write(folder / (stem_of(subject.kind) + ".key"), to_pem(key));
  write(folder / (stem_of(subject.kind) + ".crt"), to_pem({certificate}));
}

// Returns one list for each CA, because OpenSSL rejects the certificates of a CA without a list.
std::string Directory::crl() const {
  if (revoked_.empty()) return {};
  std::string out;
  for (const Authority& authority : authorities_) out += make_crl(require_key(authority), revoked_);
  return out;
}

void Directory::publish() {
  const std::string list = crl();
  publish_to(path_, list);
  for (const Holder& holder : holders_) publish_to(path_ / holder.subject.name, list);
}

// Every CA in the bundle has a revocation list at all times.
void Directory::publish_to(const fs::path& folder, const std::string& list) {
  std::vector<Certificate> bundle;
  for (const Authority& authority : authorities_) bundle.push_back(authority.certificate);
  if (is_rotating() && !list.empty()) write(folder / kCrl, list);
  write(folder / kBundle, to_pem(bundle));
  if (!is_rotating() && !list.empty()) write(folder / kCrl, list);
}

// Replaces a file atomically.  Only the owner can read a key.
void Directory::write(const fs::path& path, const std::string& content) {
  if (fs::exists(path) && read_file(path) == content) return;
  const std::string temporary = path.string() + ".tmp";
  // A leftover could be a link, or be open in another process.
  fs::remove(temporary);
  tools::DurableOutput output(path, temporary);
  expect(output.open());
  expect(output.write(content));
  if (path.extension() != ".key" && ::chmod(temporary.c_str(), 0644) != 0) fail_on(temporary);
  expect(output.commit(true));
  if (std::ranges::count(written_, path.string()) == 0) written_.push_back(path);
}

}  // namespace kvstore::cert
