// mirror verify.
#include <thread>

#include <fmt/format.h>

#include "commands_mirror.hpp"
#include "display.hpp"
#include "mirror/catalog_copy.hpp"
#include "mirror/monitor.hpp"
#include "mirror/verify.hpp"

namespace kvstore::cli {
namespace {

// A running mirror follows a change of the keyspaces within this time.
constexpr std::chrono::seconds kCatalogPatience{5};
constexpr std::chrono::milliseconds kCatalogRetryPause{100};

client::Error sides_differ(std::string how) {
  return {client::ErrorKind::kConditionFailed, "differs", std::move(how)};
}

client::Result<mirror::Comparison> verify_pair(mirror::Side& from, mirror::Side& to) {
  if (to.status().role == kv::MirrorRole::kCopying ||
      from.status().role == kv::MirrorRole::kCopying)
    return mirror::refusal(
        "the first copy is not complete: try again when 'mirror run' has finished it");
  if (!to.has_peer(from) && !from.has_peer(to) &&
      !kv::find_fork(from.status().lineage, to.status().lineage).is_known &&
      to.status().head.revision != from.status().head.revision)
    return mirror::refusal("neither cluster is a copy of the other");
  if (const mirror::Failure failed = check_no_failover(from, to)) return *failed;
  if (from.options().is_etcd && to.has_left(from, kv::Promotion::kSwitch) &&
      from.status().head.revision > to.status().position.revision) {
    return sides_differ(
        fmt::format("etcd has changed since the switch at revision {}: a client has "
                    "written to it, or its leases have expired",
                    to.status().position.revision));
  }
  return mirror::compare_sides(from, to);
}

// Unless the pair is whole, the target may have keyspaces and settings of its own.
mirror::Failure compare_catalogs(const kv::Site& from, const kv::Site& to) {
  const bool is_whole = from.home.is_whole || to.home.is_whole;
  kv::Strings only_source, only_target, changed;
  for (const kv::SiteKeyspace& keyspace : from.keyspaces) {
    const kv::SiteKeyspace* copy = to.find(keyspace.name);
    if (copy == nullptr) only_source.push_back(keyspace.name);
    if (copy != nullptr && is_whole && copy->settings != keyspace.settings)
      changed.push_back(keyspace.name);
  }
  for (const kv::SiteKeyspace& keyspace : to.keyspaces) {
    if (is_whole && from.find(keyspace.name) == nullptr) only_target.push_back(keyspace.name);
  }
  if (!only_source.empty())
    return sides_differ("only the source has " + mirror::keyspaces_text(only_source));
  if (!only_target.empty())
    return sides_differ("only the target has " + mirror::keyspaces_text(only_target));
  if (!changed.empty())
    return sides_differ("the target has other settings for " + mirror::keyspaces_text(changed));
  return std::nullopt;
}

// Returns the names of the other keyspaces, once both sides have them and they are read.
client::Result<kv::Strings> common_keyspaces(mirror::Site& from, mirror::Site& to) {
  for (const auto end = mirror::Clock::now() + kCatalogPatience;;) {
    const kv::Strings names = from.names();
    mirror::Failure failed = compare_catalogs(from.view(), to.view());
    if (!failed) failed = to.read(names);
    if (!failed) failed = from.read(names);
    const auto is_unsettled = [&](const std::string& name) {
      return from.view().partner_of(*to.view().find(name)) == nullptr ||
             to.side(name).status().role == kv::MirrorRole::kCopying ||
             from.side(name).status().role == kv::MirrorRole::kCopying;
    };
    const auto is_followed = [](const kv::MirrorSide& home) {
      return home.is_whole && home.has_running_mirror();
    };
    const bool may_change = is_followed(to.home().status()) || is_followed(from.home().status());
    if (!may_change || mirror::Clock::now() >= end ||
        (!failed && std::ranges::none_of(names, is_unsettled))) {
      if (failed) return *failed;
      return names;
    }
    std::this_thread::sleep_for(kCatalogRetryPause);
    if ((failed = to.refresh()) || (failed = from.refresh())) return *failed;
  }
}

std::string equal_text(const mirror::Comparison& equal) {
  return fmt::format("equal at revision {}: {}.\n", equal.revision, count_text(equal.keys, "key"));
}

}  // namespace

int run_mirror_verify(const Options& options, client::Client&, Io& io) {
  client::Result<mirror::Sites> sites = open_mirror_sites(options, io);
  if (!sites) return fail(options, io, sites.error());
  mirror::Side &from = sites->from.home(), &to = sites->to.home();
  const client::Result<mirror::Comparison> equal = verify_pair(from, to);
  if (!equal) return fail(options, io, equal.error());
  if (const uint64_t later = from.status().head.revision - equal->revision; later != 0)
    io.err << "The target is " << count_text(later, "revision") << " behind the source.\n";
  Json document{{"revision", equal->revision}, {"keys", equal->keys}};
  const bool covers_cluster = sites->from.is_cluster() && sites->to.is_cluster() &&
                              to.status().peer.prefixes.empty() &&
                              from.status().peer.prefixes.empty();
  const client::Result<kv::Strings> names =
      covers_cluster ? common_keyspaces(sites->from, sites->to) : kv::Strings();
  if (!names) return fail(options, io, names.error());
  if (names->empty()) {
    const std::string& selected = from.options().client.keyspace;
    const std::string name = !selected.empty()             ? selected
                             : sites->from.names().empty() ? ""
                                                           : "default";
    return print_result(
        options, io, document,
        (name.empty() ? "" : "keyspace '" + name + "': ") + "Both sides are " + equal_text(*equal));
  }
  std::string text = "default: " + equal_text(*equal);
  uint64_t keys = equal->keys;
  for (const std::string& name : *names) {
    mirror::Side &original = sites->from.side(name), &copy = sites->to.side(name);
    // The revisions of an older status may have been compacted meanwhile.
    const mirror::Failure unread = refresh_both(copy, original);
    client::Result<mirror::Comparison> its = unread ? *unread : verify_pair(original, copy);
    if (!its) return fail(options, io, mirror::in_keyspace(name, its.error()));
    document["keyspaces"].push_back(
        {{"name", name}, {"revision", its->revision}, {"keys", its->keys}});
    text += name + ": " + equal_text(*its);
    keys += its->keys;
  }
  return print_result(options, io, document,
                      fmt::format("{}Both sides are equal in all {} keyspaces: {}.\n", text,
                                  names->size() + 1, count_text(keys, "key")));
}

}  // namespace kvstore::cli
