// The directory of a cluster's CA and its certificates.  README.md lists the files.
#pragma once

#include <chrono>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "common/scratch_file.hpp"
#include "x509.hpp"

namespace kvstore::cert {

// Returns true if `name` can name a node or a user, and its subdirectory.
bool is_subject_name(const std::string& name);
// Returns true if `name` can be the trust domain of a SPIFFE ID.
bool is_cluster_name(const std::string& name);

// Returns the content of a file of at most 16 MiB.
std::string read_file(const std::filesystem::path& path);

// Locks the directory against other processes for its lifetime.  The methods check their
// preconditions before they change a file.  An interrupted method can be run again.
class Directory {
 public:
  explicit Directory(std::filesystem::path path);

  // Creates the CA, and certificates for `subjects`.  Fails if there is a CA.
  void init(const std::string& cluster, const std::vector<Subject>& subjects,
            std::chrono::seconds ttl);
  // Issues certificates with new keys.  Fails if a name has a certificate that is not revoked.
  void add(const std::vector<Subject>& subjects, std::chrono::seconds ttl);
  // Issues the certificates of `names` again, with the newest CA.  No names: all that are not
  // revoked.
  void renew(const std::vector<std::string>& names, bool new_keys, std::chrono::seconds ttl);
  // Revokes every certificate that was issued to one of `names`.
  void revoke(const std::vector<std::string>& names);
  // Adds a second CA to all bundles.
  void begin_rotation();
  // Removes the first CA.  Fails while a certificate depends on it.
  void finish_rotation();

  // These two require that one of the methods above has succeeded.
  std::string cluster() const { return describe(authorities_.front().certificate).organization; }
  bool is_rotating() const { return authorities_.size() > 1; }
  // The files that the methods have changed, in order.
  const std::vector<std::string>& written() const { return written_; }

 private:
  // A subdirectory with a certificate.
  struct Holder {
    Subject subject;
    Certificate certificate;
    bool is_active = false;  // signed by a current CA, and not revoked
  };

  void load();
  void load_authorities();
  std::optional<Holder> load_holder(const std::string& name, Kind kind) const;
  const Holder* find(const std::string& name) const;
  const Holder& require_holder(const std::string& name) const;
  bool uses_newest(const Holder& holder) const;
  const Authority& require_key(const Authority& authority) const;
  void check_new(const std::vector<Subject>& subjects) const;
  void store(const Subject& subject, const Authority& authority, Key key, std::chrono::seconds ttl);
  std::string crl() const;
  void publish();
  void publish_to(const std::filesystem::path& folder, const std::string& crl);
  void write(const std::filesystem::path& path, const std::string& content);

  const std::filesystem::path path_;
  sdk::Fd lock_;
  std::vector<Authority> authorities_;  // oldest first; two during a rotation
  std::vector<Holder> holders_;         // sorted by name
  std::vector<Certificate> issued_;     // all certificates that have not expired
  std::vector<std::string> revoked_;    // serial numbers
  std::vector<std::string> written_;
};

}  // namespace kvstore::cert
