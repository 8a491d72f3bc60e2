#include "faults/roster.hpp"

#include <algorithm>

#include <doctest/doctest.h>

namespace kvstore::test {
namespace {

using client::ErrorKind;

// With fewer voters, any fault would cause an outage.
constexpr size_t kVotersMin = 3;
// A fault may block a membership change.
constexpr std::chrono::milliseconds kChangeTimeout{4000};

}  // namespace

Roster::Roster(FaultCluster& cluster, uint64_t seed)
    : cluster_(cluster), random_(seed), members_(cluster.size()) {}

client::Client Roster::operator_client() {
  const auto leader = cluster_.find_leader();
  return leader ? cluster_.node(*leader).client(kChangeTimeout)
                : cluster_.cluster().client(kChangeTimeout);
}

std::optional<size_t> Roster::pick(Role role, size_t min) {
  std::vector<size_t> all;
  for (size_t i = 0; i < members_.size(); ++i) {
    if (members_[i].role == role && !members_[i].open) all.push_back(i);
  }
  if (all.size() < min) return std::nullopt;
  return all[random_() % all.size()];
}

bool Roster::has_majority(const std::set<size_t>& harmed) const {
  const auto holds = [&](bool count_open) {
    size_t voters = 0, healthy = 0;
    for (size_t i = 0; i < members_.size(); ++i) {
      const Member& member = members_[i];
      if (!(member.open ? count_open : member.role == Role::kVoter)) continue;
      ++voters;
      healthy += harmed.count(i) == 0 && !member.lost ? 1 : 0;
    }
    return healthy > voters / 2;
  };
  return holds(true) && holds(false);
}

bool Roster::all_vote() const {
  return std::all_of(members_.begin(), members_.end(),
                     [](const Member& m) { return m.role == Role::kVoter && !m.open; });
}

bool Roster::set_role(size_t i, Role role) {
  Member& member = members_[i];
  Node& node = cluster_.node(i);
  client::Client client = operator_client();
  if (role == Role::kOut) {
    const auto done = client.remove_member(node.name(), false);
    const bool gone = done || done.error().kind == ErrorKind::kNotFound;
    if (!gone && done.error().kind != ErrorKind::kUnknownOutcome) return false;
    member.open = !gone;
  } else {
    const bool learner = role == Role::kLearner;
    const auto done = client.add_member(node.name(), node.raft_address(), learner);
    if (!done && done.error().kind != ErrorKind::kUnknownOutcome) return false;
    member.open = !done || done->state != (learner ? "learner" : "voter");
  }
  member.role = role;
  return true;
}

std::string Roster::change(const std::string& what, std::optional<size_t> i, Role role) {
  if (!i || !set_role(*i, role)) return "";
  const std::string text = what + " " + cluster_.node(*i).name();
  if (members_[*i].open) return text + " (not known to be done)";
  std::set<size_t> dead;
  for (size_t other = 0; other < cluster_.size(); ++other) {
    if (!cluster_.node(other).is_running()) dead.insert(other);
  }
  CHECK_MESSAGE(has_majority(dead), "no live majority is left by: " << text);
  return text;
}

std::string Roster::remove() {
  return change("remove", pick(Role::kVoter, kVotersMin + 1), Role::kOut);
}

std::string Roster::add() {
  return change("add", pick(Role::kOut), random_() % 4 == 0 ? Role::kLearner : Role::kVoter);
}

std::string Roster::demote() {
  return change("demote", pick(Role::kVoter, kVotersMin + 1), Role::kLearner);
}

std::string Roster::promote() {
  return change("promote", pick(Role::kLearner), Role::kVoter);
}

std::string Roster::lose() {
  const auto i = pick(Role::kVoter, kVotersMin + 1);
  if (!i) return "";
  empty(*i);
  members_[*i].lost = true;
  const std::string text = "lose the disk of " + cluster_.node(*i).name();
  const std::string removed = change("remove", i, Role::kOut);
  if (!removed.empty()) return text + ", " + removed;
  members_[*i] = {.role = Role::kOut, .open = true, .lost = true, .emptied = true};
  return text;
}

std::string Roster::transfer() {
  const auto i = pick(Role::kVoter);
  if (!i) return "";
  const std::string name = cluster_.node(*i).name();
  const auto done = operator_client().transfer_leader(name);
  return "transfer to " + name + (done ? "" : ": " + done.error().code);
}

void Roster::empty(size_t i) {
  Node& node = cluster_.node(i);
  node.kill();
  node.wipe();
  const char* const engines[] = {"default", "leveldb", "sqlite"};
  node.set_engine(engines[random_() % 3]);
  std::string peers;
  for (size_t other = 0; other < cluster_.size(); ++other) {
    if (other != i) peers += (peers.empty() ? "" : ",") + cluster_.node(other).raft_address();
  }
  node.set_flags({"--peers", peers});
  node.start();
  members_[i].emptied = true;
}

void Roster::settle() {
  for (size_t i = 0; i < members_.size(); ++i) {
    Member& member = members_[i];
    cluster_.cluster().wait_until("the role of " + cluster_.node(i).name(), [&] {
      return !member.open || (set_role(i, member.role) && !member.open);
    });
    if (member.role == Role::kOut) {
      if (!member.emptied) empty(i);
      member.lost = false;
    } else {
      member.emptied = false;
    }
  }
}

void Roster::restore() {
  settle();
  for (size_t i = 0; i < members_.size(); ++i) {
    if (members_[i].role != Role::kVoter) members_[i] = {.role = Role::kVoter, .open = true};
  }
  settle();
}

}  // namespace kvstore::test
