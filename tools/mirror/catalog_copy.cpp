#include "mirror/catalog_copy.hpp"

#include <fmt/format.h>

namespace kvstore::mirror {
namespace {

Failure make_whole(const Side& source, Side& standby) {
  const kv::MirrorSide& its = standby.status();
  kv::FollowStep step =
      kv::follow_step(source.status(), its, source.status().as_peer({}, its.peer.own_rules));
  step.peer.address = its.peer.address;  // a running mirror would put its own back
  step.is_whole = true;
  return standby.take(step);
}

}  // namespace

bool can_be_whole(Site& source, Site& target) {
  return source.is_cluster() && target.is_cluster() &&
         kv::can_be_whole(source.home().status(), target.home().status());
}

kv::CatalogPlan plan_copy(Site& source, Site& target, bool force) {
  const kv::Site& listed = source.view();
  kv::Strings unpaired;
  for (const kv::SiteKeyspace& keyspace : target.view().keyspaces) {
    if (listed.partner_of(keyspace) == nullptr) unpaired.push_back(keyspace.name);
  }
  std::ignore = target.read(unpaired, &source);  // one that does not respond stays
  std::erase_if(unpaired, [&](const auto& name) { return !force || listed.find(name) == nullptr; });
  std::ignore = source.read(unpaired);
  return kv::plan_catalog(source.view(), target.view(), force);
}

Failure copy_catalog(Site& source, Site& standby, bool force, const Log& log) {
  const kv::CatalogPlan plan = plan_copy(source, standby, force);
  const Failure own =
      plan.own.empty() ? Failure() : own_keyspaces_refusal(standby.home(), plan.own);
  if (!standby.home().status().is_whole) {
    if (Failure failed = own ? own : make_whole(source.home(), standby.home())) return failed;
  }
  if (!kv::copies_catalog(source.home().status(), standby.home().status())) return roles_changed();
  for (const std::string& name : plan.deleted) {
    if (Failure failed = standby.remove(name)) return failed;
    log(fmt::format("deleted the copy of the keyspace '{}' on {}", name, standby.home().address()));
  }
  Failure first;
  for (const kv::SiteKeyspace* original : plan.put) {
    Failure failed = standby.put(*original);
    if (failed && failed->code == "mirror_changed") return failed;
    if (!failed || first) continue;
    first = failed;
    first->message =
        fmt::format("cannot copy the keyspace '{}': {}", original->name, first->message);
  }
  return first ? first : own;
}

Error own_keyspaces_refusal(const Side& target, const kv::Strings& names) {
  return refusal(
      fmt::format("{} has {}, which {} not copied from this source, or cannot be read: {}",
                  target.address(), keyspaces_text(names), names.size() == 1 ? "is" : "are",
                  target.status().is_whole
                      ? "'mirror rejoin' saves and deletes such keyspaces"
                      : "delete such keyspaces, run 'auth unify' if they have their own users, or "
                        "pass --keyspace default"),
      "own_keyspaces");
}

kv::Strings missing_keyspaces(Site& source, Site& target) {
  const kv::Site& copied = target.view();
  kv::Strings names;
  for (const kv::SiteKeyspace& keyspace : source.view().keyspaces) {
    // Until the pair is whole, a keyspace may have a mirror of its own.
    if ((copied.home.is_whole ? copied.partner_of(keyspace) : copied.find(keyspace.name)) ==
        nullptr)
      names.push_back(keyspace.name);
  }
  // The end of a chain also lacks what its middle lacks.
  for (std::string& name : kv::absent_keyspaces(source.view())) {
    const bool is_outdated = source.view().find(name) != nullptr;
    if ((is_outdated || copied.find(name) == nullptr) && std::ranges::count(names, name) == 0)
      names.push_back(std::move(name));
  }
  return names;
}

Failure fence_keyspaces(Site& successor, Site& former) {
  const Failure unread = former.read(former.names(), &successor);
  kv::Strings writable, partners;
  for (const kv::SiteKeyspace& keyspace : former.view().keyspaces) {
    if (!keyspace.status || !keyspace.status->is_primary()) continue;
    writable.push_back(keyspace.name);
    if (successor.view().partner_of(keyspace) != nullptr) partners.push_back(keyspace.name);
  }
  std::ignore = successor.read(partners, &former);  // a fence needs no partner
  // A rejoin that chooses this cluster promotes `default` before the others.
  if (Failure failed = former.home().refresh()) return failed;
  const kv::Site &its = successor.view(), &own = former.view();
  if (!kv::stops_all_keyspaces(own.home)) return std::nullopt;
  const Failure failed = in_parallel(writable, [&](size_t i) {
    return former.side(writable[i]).take(kv::site_fence_step(its, own, *own.find(writable[i])));
  });
  return failed ? failed : unread;
}

}  // namespace kvstore::mirror
