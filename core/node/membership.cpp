#include "node/membership.hpp"

#include <algorithm>
#include <utility>

#include <kvstore/sdk/text/host_port.hpp>

#include "base/codec.hpp"
#include "node/identity.hpp"

namespace kvstore::node {
namespace {

constexpr uint8_t kFormat = 1;
// Each member and admission is followed by `host_only`.  Used only if one of them has it.
constexpr uint8_t kHostOnlyFormat = 2;
// The cluster ids of recoveries(), followed by one of the other formats.
constexpr uint8_t kRecoveredFormat = 3;

bool decode_flag(Decoder* d) {
  const uint8_t flag = d->u8();
  if (flag > 1) d->fail();
  return flag == 1;
}

Status check_labels(const std::string& name, const std::string& address) {
  if (!is_valid_label(name, Membership::kNameBytesMax)) {
    return {Code::kInvalid,
            "node_id must be 1 to 128 printable characters without spaces, quotes or slashes",
            Reason::kInvalidArgument};
  }
  std::string reason = "it is too long, or contains an invalid character";
  if (!sdk::parse_host_port(address, &reason) ||
      !is_valid_label(address, Membership::kAddressBytesMax)) {
    return {Code::kInvalid, "address must be host:port: " + reason, Reason::kInvalidArgument};
  }
  return Status();
}

}  // namespace

bool is_valid_label(const std::string& text, size_t bytes_max) {
  if (text.empty() || text.size() > bytes_max) return false;
  return std::all_of(text.begin(), text.end(), [](char c) {
    return c > ' ' && c < 0x7f && c != '"' && c != '\'' && c != '/' && c != '\\';
  });
}

Status not_a_member(const std::string& name) {
  return {Code::kNotFound, "'" + name + "' is not a member", Reason::kNotAMember};
}

const char* role_of(const MemberInfo& member, const raft::Configuration& configuration) {
  if (member.host_only) return "host";
  return configuration.is_voter(member.id) ? "voter" : "learner";
}

raft::Configuration Membership::bootstrap(const std::vector<MemberInfo>& voters) {
  Membership membership;
  membership.members_ = voters;
  std::ranges::sort(membership.members_, {}, &MemberInfo::name);
  raft::Configuration configuration;
  for (const MemberInfo& m : voters) configuration.set({.id = m.id, .voter = true});
  configuration.context = membership.encode_context();
  return configuration;
}

std::string Membership::encode_context() const {
  std::string out;
  Encoder e(&out);
  if (!recoveries_.empty()) {
    e.u8(kRecoveredFormat);
    e.varint(recoveries_.size());
    for (const wire::ClusterId& id : recoveries_) out.append(id.begin(), id.end());
  }
  const bool has_hosts = has_host_only();
  e.u8(has_hosts ? kHostOnlyFormat : kFormat);
  e.varint(members_.size());
  for (const MemberInfo& m : members_) {
    e.u64(m.id.value);
    e.bytes(m.name);
    e.bytes(m.address);
    if (has_hosts) e.u8(m.host_only ? 1 : 0);
  }
  e.varint(admissions_.size());
  for (const Admission& a : admissions_) {
    e.bytes(a.name);
    e.bytes(a.address);
    e.u8(a.learner ? 1 : 0);
    if (has_hosts) e.u8(a.host_only ? 1 : 0);
  }
  e.varint(removed_.size());
  for (raft::NodeId id : removed_) e.u64(id.value);
  // The admission ids are omitted if there are none, because older versions reject them.
  std::vector<uint64_t> ids;
  for (const MemberInfo& m : members_) ids.push_back(m.admission_id.value);
  for (const Admission& a : admissions_) ids.push_back(a.id.value);
  if (std::all_of(ids.begin(), ids.end(), [](uint64_t id) { return id == 0; })) return out;
  for (const uint64_t id : ids) e.u64(id);
  return out;
}

Result<Membership> Membership::decode(const raft::Configuration& configuration) {
  Membership out;
  if (configuration.members.empty() && configuration.context.empty()) return out;
  Decoder d(configuration.context);
  uint8_t format = d.u8();
  if (format == kRecoveredFormat) {
    for (uint64_t n = d.count(sizeof(wire::ClusterId)); n > 0; --n)
      std::ranges::generate(out.recoveries_.emplace_back(), [&d] { return d.u8(); });
    if (!out.recoveries_.empty()) format = d.u8();
  }
  const bool has_hosts = format == kHostOnlyFormat;
  if (format != kFormat && !has_hosts) return Status(Code::kCorrupt, "membership: unknown format");
  for (uint64_t n = d.count(10); n > 0; --n) {
    MemberInfo m;
    m.id.value = d.u64();
    m.name = d.bytes();
    m.address = d.bytes();
    m.host_only = has_hosts && decode_flag(&d);
    out.members_.push_back(std::move(m));
  }
  for (uint64_t n = d.count(3); n > 0; --n) {
    Admission a;
    a.name = d.bytes();
    a.address = d.bytes();
    a.learner = decode_flag(&d);
    a.host_only = has_hosts && decode_flag(&d);
    out.admissions_.push_back(std::move(a));
  }
  for (uint64_t n = d.count(8); n > 0; --n) out.removed_.push_back({d.u64()});
  if (d.remaining() > 0) {
    uint64_t any = 0;
    for (MemberInfo& m : out.members_) any |= m.admission_id.value = d.u64();
    for (Admission& a : out.admissions_) any |= a.id.value = d.u64();
    if (any == 0) d.fail();
  }
  if (!d.done() || has_hosts != out.has_host_only())
    return Status(Code::kCorrupt, "membership: malformed");
  bool agree = std::cmp_equal(std::ranges::count(out.members_, false, &MemberInfo::host_only),
                              configuration.members.size()) &&
               std::all_of(configuration.members.begin(), configuration.members.end(),
                           [&](const raft::Member& m) {
                             return out.find(m.id) != nullptr && !out.is_host_only(m.id);
                           });
  if (!agree) return Status(Code::kCorrupt, "membership: the names do not match the configuration");
  return out;
}

const MemberInfo* Membership::find(raft::NodeId id) const {
  auto it = std::ranges::find(members_, id, &MemberInfo::id);
  return it == members_.end() ? nullptr : &*it;
}

bool Membership::has_host_only() const {
  return std::ranges::any_of(members_, &MemberInfo::host_only) ||
         std::ranges::any_of(admissions_, &Admission::host_only);
}

bool Membership::is_host_only(raft::NodeId id) const {
  const MemberInfo* member = find(id);
  return member != nullptr && member->host_only;
}

const MemberInfo* Membership::find_name(const std::string& name) const {
  auto it = std::ranges::find(members_, name, &MemberInfo::name);
  return it == members_.end() ? nullptr : &*it;
}

const MemberInfo* Membership::find_address(const std::string& address) const {
  auto it = std::ranges::find(members_, address, &MemberInfo::address);
  return it == members_.end() ? nullptr : &*it;
}

const Admission* Membership::find_admission(const std::string& name) const {
  auto it = std::ranges::find(admissions_, name, &Admission::name);
  return it == admissions_.end() ? nullptr : &*it;
}

const Admission* Membership::admission_for(const std::string& name,
                                           const std::string& address) const {
  if (const Admission* named = find_admission(name)) return named;
  auto it = std::find_if(admissions_.begin(), admissions_.end(),
                         [&](const Admission& a) { return a.id && a.address == address; });
  return it == admissions_.end() ? nullptr : &*it;
}

bool Membership::is_removed(raft::NodeId id) const {
  return std::find(removed_.begin(), removed_.end(), id) != removed_.end();
}

bool Membership::is_retired_name(const std::string& name) const {
  return is_removed(provisional_id(name)) && find_name(name) == nullptr &&
         find_admission(name) == nullptr;
}

Status Membership::check_address(const std::string& address, const std::string& name) const {
  const MemberInfo* member = find_address(address);
  std::string owner = member != nullptr ? member->name : name;
  for (const Admission& a : admissions_) {
    if (a.address == address && owner == name) owner = a.name;
  }
  if (owner == name) return Status();
  return {Code::kConflict, "address " + address + " is already used by '" + owner + "'",
          Reason::kAddressTaken};
}

Status Membership::admit(const Admission& admission) {
  if (Status s = check_labels(admission.name, admission.address); !s.ok()) return s;
  if (find_name(admission.name) != nullptr) {
    return {Code::kConflict, "node_id '" + admission.name + "' is already a member"};
  }
  if (Status s = check_address(admission.address, admission.name); !s.ok()) return s;
  remove_admission(admission.name);
  if (members_.size() + admissions_.size() >= kMembersMax) {
    return {Code::kConflict,
            "the cluster has reached the limit of 64 members, including pending ones"};
  }
  admissions_.push_back(admission);
  return Status();
}

Status Membership::bind(const MemberInfo& member) {
  if (is_removed(member.id)) return {Code::kConflict, "this id was removed from the cluster"};
  if (find(member.id) != nullptr) return {Code::kConflict, "this id is already a member"};
  const Admission* admission = admission_for(member.name, member.address);
  if (admission == nullptr) return {Code::kNotFound, "not admitted"};
  if (find_name(member.name) != nullptr) return {Code::kConflict, "this name is already a member"};
  if (Status s = check_labels(member.name, admission->address); !s.ok()) return s;
  members_.push_back({member.id, member.name, member.address, admission->id, admission->host_only});
  admissions_.erase(admissions_.begin() + (admission - admissions_.data()));
  std::ranges::sort(members_, {}, &MemberInfo::name);
  return Status();
}

Status Membership::add_at_stale_address(const MemberInfo& member) {
  if (Status s = check_labels(member.name, member.address); !s.ok()) return s;
  admissions_.push_back({member.name, member.address, false});
  return bind(member);
}

Status Membership::move(raft::NodeId id, const std::string& address) {
  const MemberInfo* member = find(id);
  if (member != nullptr) {
    if (Status s = check_address(address, member->name); !s.ok()) return s;
  }
  return record_move(id, address);
}

Status Membership::record_move(raft::NodeId id, const std::string& address) {
  const MemberInfo* member = find(id);
  if (member == nullptr) return {Code::kNotFound, "not a member", Reason::kNotAMember};
  if (Status s = check_labels(member->name, address); !s.ok()) return s;
  members_[static_cast<size_t>(member - members_.data())].address = address;
  return Status();
}

void Membership::remove_admission(const std::string& name) {
  std::erase_if(admissions_, [&](const Admission& a) { return a.name == name; });
}

void Membership::remove(raft::NodeId id) {
  if (const MemberInfo* member = find(id)) {
    std::erase(removed_, provisional_id(member->name));
    removed_.push_back(provisional_id(member->name));
  }
  std::erase_if(members_, [&](const MemberInfo& m) { return m.id == id; });
  if (!is_removed(id)) removed_.push_back(id);
  while (removed_.size() > kRemovedMax) removed_.erase(removed_.begin());
}

void Membership::add_recovery(const wire::ClusterId& from, const wire::ClusterId& to) {
  if (std::ranges::count(recoveries_, from) == 0) recoveries_.push_back(from);
  recoveries_.push_back(to);
  while (recoveries_.size() > kRecoveriesMax) recoveries_.erase(recoveries_.begin());
}

}  // namespace kvstore::node
