// A model of the access rules at each position of the log, and the invariants that use it.
#pragma once

#include <array>
#include <bitset>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "kv/commands/command_codec.hpp"
#include "sim/checker.hpp"

namespace kvstore::sim::revocation {

// The keys are divided into areas with the prefixes "0/", "1/" and so on.
inline constexpr size_t kAccounts = 8, kRoles = 4, kAreas = 4;
std::string account_name(size_t account);
std::string area_prefix(size_t area);

// A client's proof of identity.  Without a session and a key, it is a certificate.
struct Credential {
  size_t account = 0;
  uint64_t incarnation = 0;
  uint64_t session = 0;
  uint64_t key = 0;
};

struct Policy {
  struct Account {
    uint64_t incarnation = 0;  // changes when the user is created again; 0: deleted
    uint64_t session = 1;      // changes with the password
    uint64_t key = 0;          // the service key; 0: none
    std::bitset<kRoles> roles;
  };
  bool on = false;
  std::array<Account, kAccounts> accounts;
  std::array<std::array<uint8_t, kAreas>, kRoles> access{};  // by role and area

  bool accepts(const Credential& credential) const;
  bool allows(size_t account, uint8_t wanted, size_t area) const;
};

class Oracle final : public Invariant {
 public:
  const char* name() const override { return "access rules"; }

  // Announces the policy that holds if this change is applied.
  void expect(const kv::auth::Change& change, const Policy& next);
  // Records which credential a caller stands for.  All other users are root.
  void on_login(const kv::auth::Caller& caller, const Credential& credential);

  const Policy& policy(uint64_t rules_revision) const { return policies_[rules_revision]; }
  // Checks that data of `area` from the node's current state may be returned.  `floor` is a
  // revision of the rules that the state must include.
  void check_read(Checker& checker, SimNode& node, const kv::auth::Caller& caller, size_t area,
                  uint64_t floor) const;
  // Checks that some rules from `floor` on allow the renewal.
  void check_renewal(Checker& checker, const kv::auth::Caller& caller, uint64_t lease,
                     uint64_t floor) const;

  void on_applied(Checker& checker, SimNode& node, const raft::Entry& entry,
                  const kv::CommandResult& result) override;
  void on_state(Checker& checker, SimNode& node) override;

 private:
  const Credential* credential_of(const kv::auth::Caller& caller) const;
  bool permits(const kv::DecodedCommand& decoded) const;
  bool is_foreign(const kv::auth::Caller& caller, uint64_t lease) const;
  bool uses_foreign_lease(const kv::DecodedCommand& decoded) const;
  // These return a description of the violation, or "".
  std::string judge(SimNode& node, const kv::DecodedCommand& decoded,
                    const kv::CommandResult& result) const;
  std::string record(const kv::DecodedCommand& decoded, const kv::CommandResult& result);

  std::vector<Policy> policies_{1};         // by revision of the rules
  std::vector<uint64_t> revision_at_{0};    // of the rules, by log index
  std::map<std::string, Policy> expected_;  // by encoded change
  std::map<std::tuple<uint64_t, uint32_t, uint64_t>, Credential> logins_;
  std::map<uint64_t, uint64_t> lease_owners_;  // incarnation by lease
  std::set<uint64_t> executed_;                // fingerprints of requests
  uint64_t store_revision_ = 0;
  std::map<const SimNode*, kv::auth::RulesPtr> compared_;
};

}  // namespace kvstore::sim::revocation
