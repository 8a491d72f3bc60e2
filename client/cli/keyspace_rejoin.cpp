#include "keyspace_rejoin.hpp"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "common/plaintext.hpp"
#include "display.hpp"
#include "json_out.hpp"
#include "kv/mirror/roles.hpp"

namespace kvstore::cli {
namespace {

using Objection = kv::Rejoin::Objection;

std::string objection_text(Objection objection, const kv::MirrorSide& primary,
                           const kv::MirrorSide& former) {
  if (objection == Objection::kDone)
    return former.address + " is already a standby of that cluster";
  if (objection == Objection::kPrefixes)
    return former.address + " is a copy of prefixes: export its keys, and use 'mirror run --force'";
  const std::string fact =
      fmt::format("{} was not promoted in place of {}", primary.address, former.address);
  if (objection == Objection::kNotPrimary) {
    return fmt::format(
        "{}, and is a standby of {}: pass the primary as --from, or promote it first", fact,
        primary.peer.address);
  }
  if (objection == Objection::kDetached) {
    return fmt::format(
        "{}, and one is a detached copy. With --force, all data of {} is replaced, and the clients "
        "of {} may have to read again. After a drill, use a new cluster as the standby instead",
        fact, former.address, primary.address);
  }
  if (objection == Objection::kSwapped) {
    return fmt::format(
        "{}, but the other way round: exchange --from and --to. To undo the promotion instead, "
        "pass --force",
        fact);
  }
  return fmt::format(
      "{}, and they have no history in common: check the addresses. To save and replace all keys "
      "of {}, pass --force",
      fact, former.address);
}

}  // namespace

mirror::Failure check_savable(mirror::Side& former, const std::string& path) {
  if (mirror::Failure failed = check_permission(former)) return failed;
  const client::Result<bool> is_protected = needs_encryption(former);
  if (!is_protected || !*is_protected) return mirror::failure_of(is_protected);
  return mirror::refusal(
      fmt::format("{} is encrypted, but {} would not be: choose an --output on an encrypted "
                  "disk, and pass --allow-plaintext",
                  former.address(), path),
      tools::kPlaintextRefused);
}

mirror::Failure KeyspaceRejoin::add(mirror::Side* former, const std::string& path, bool is_whole) {
  if (mirror::Failure failed = refresh_both(primary_, *former)) return failed;
  const kv::MirrorSide &its = former->status(), &primary = primary_.status();
  const Objection objection = kv::plan_rejoin(primary, its, options_.force).objection;
  if (objection != Objection::kNone)
    return mirror::refusal(objection_text(objection, primary, its),
                           objection == Objection::kDone ? "done" : "refused");
  if (mirror::Failure failed = check_savable(*former, path)) return failed;
  const bool own_rules = primary.has_peer(its)
                             ? primary.peer.own_rules
                             : its.peer.own_rules || (its.auth_on && !primary.auth_on);
  formers_.push_back({former, path, own_rules, kv::shared_revision(primary, its) != 0, is_whole});
  return std::nullopt;
}

mirror::Failure KeyspaceRejoin::fence() {
  for (const Former& former : formers_) {
    if (mirror::Failure failed = fence(*former.side)) return failed;
  }
  return std::nullopt;
}

mirror::Failure KeyspaceRejoin::finish() {
  // A standby's files may have older values than those of its primary.
  std::ranges::stable_sort(formers_, {},
                           [](const Former& one) { return one.side->status().head.revision; });
  for (const Former& former : formers_) {
    if (mirror::Failure failed = make_standby(former)) return failed;
  }
  return std::nullopt;
}

// A former primary is promoted again, so its successor must step down.
mirror::Failure KeyspaceRejoin::check_successor() const {
  const kv::MirrorSide& primary = primary_.status();
  const auto is_successor = [&](const Former& one) { return primary_.has_peer(*one.side); };
  if (primary.is_primary() || primary.follows() || std::ranges::any_of(formers_, is_successor))
    return std::nullopt;
  return mirror::refusal(
      fmt::format("{0} has replaced {1}: pass it as --from or --also. If it is lost, promote {1}",
                  primary.peer.address, primary.address));
}

// Running mirrors can change both roles meanwhile, and `former` takes writes until it is fenced.
mirror::Failure KeyspaceRejoin::fence(mirror::Side& former) {
  const kv::MirrorSide& primary = primary_.status();
  for (;;) {
    if (mirror::Failure failed = refresh_both(primary_, former)) return failed;
    const kv::Rejoin plan = kv::plan_rejoin(primary, former.status(), /*force=*/true);
    if (plan.objection != Objection::kNone && plan.objection != Objection::kDone)
      return mirror::refusal(objection_text(plan.objection, primary, former.status()));
    const std::optional<kv::DemoteStep> step = kv::fence_step(primary, former.status());
    if (!plan.promotion && !step) return std::nullopt;
    mirror::Failure failed = plan.promotion ? promote(*plan.promotion, former) : former.take(*step);
    if (failed && failed->code != "mirror_changed") return failed;
  }
}

mirror::Failure KeyspaceRejoin::promote(const kv::PromoteStep& step, const mirror::Side& former) {
  if (mirror::Failure failed = primary_.take(step)) return failed;
  io_.err << escape(fmt::format(
                 "{} is the primary from revision {} on, above all revisions of {}. Its clients "
                 "must read again.",
                 primary_.address(), primary_.status().handover.revision, former.address()))
          << '\n';
  return std::nullopt;
}

mirror::Failure KeyspaceRejoin::make_standby(const Former& former) {
  const kv::MirrorSide &primary = primary_.status(), &its = former.side->status();
  const uint64_t shared = former.knows_fork ? kv::shared_revision(primary, its) : 0;
  const client::Result<LostWrites> lost =
      save_lost_writes(primary_, planned_, *former.side, shared, former.path);
  if (!lost) return lost.error();
  const bool replaces = lost->revision == 0 || kv::plan_rejoin(primary, its, true).replaces;
  // Only the keys may have shown that the histories differ.
  if (replaces && primary.is_primary() &&
      !kv::check_replaceable(its.head.revision, primary.head.revision).ok()) {
    const kv::PromoteStep raise{primary.version, kv::Promotion::kFailover, {}, its.head.revision};
    if (mirror::Failure failed = promote(raise, *former.side)) return failed;
  }
  kv::FollowStep step = kv::follow_step(primary, its, primary.as_peer({}, former.own_rules));
  step.force = replaces;
  step.is_whole = former.is_whole;
  if (mirror::Failure failed = former.side->cluster().take(step)) return failed;
  // Most keyspaces of a cluster lose nothing, and `import` refuses an empty file.
  const bool is_idle = lost->puts == 0 && lost->deletions.empty() && lost->older_keys == 0 &&
                       lost->has_history && !lost->has_rules;
  if (std::error_code ignored; is_idle && is_part_) {
    std::filesystem::remove(former.path, ignored);
  } else {
    print(former, *lost);
  }
  return std::nullopt;
}

void KeyspaceRejoin::add_import(const char* flags, const std::string& path) {
  const client::ClientOptions& to = primary_.options().client;
  imports_ +=
      escape(fmt::format("  kvstore-client --server {} --keyspace {} import {}{}",
                         quoted(to.servers.front()), to.keyspace.empty() ? "default" : to.keyspace,
                         flags, quoted(path))) +
      '\n';
}

void KeyspaceRejoin::print(const Former& former, const LostWrites& lost) {
  const std::string address = escape(former.side->address()), path = escape(former.path);
  const std::string& name = former.side->options().client.keyspace;
  if (lost.revision == 0) {
    io_.err << "Warning: it is unknown where the histories parted. The file has every key that "
               "differs, including outdated ones, and no deletions.\n";
  }
  if (!lost.has_history && lost.revision != 0) {
    io_.err << "Warning: " << address
            << " has compacted its history, so its deletions are unknown. Any that are listed "
               "are only keys that it lacks: check them before 'import --delete'.\n";
  }
  if (lost.older_keys != 0) {
    io_.err << fmt::format(
        "{}.older has {} that the primary has probably changed or deleted since.\n", path,
        count_text(lost.older_keys, "older key"));
  }
  if (lost.has_rules) {
    io_.err << "Warning: users, roles or quotas may have changed on " << address
            << ". Repeat such changes.\n";
  }
  if (options_.format == Format::kJson) {
    return print_json({{"revision", lost.revision},
                       {"puts", lost.puts},
                       {"deletions", lost.deletions.size()},
                       {"older_keys", lost.older_keys},
                       {"has_history", lost.has_history},
                       {"path", former.path},
                       {"keyspace", name.empty() ? "default" : name},
                       {"cluster_id", former.side->status().cluster_id}},
                      io_.out);
  }
  const std::string start = name.empty() ? "" : name + ": ";
  io_.out << fmt::format("{}Written after revision {}: {}, saved in {}\n", start, lost.revision,
                         count_text(lost.puts, "key"), path);
  if (lost.puts != 0) add_import("", former.path);
  if (!lost.deletions.empty()) {
    if (lost.has_history) add_import("--delete ", former.path + ".deleted");
    io_.out << fmt::format("{}Deleted: {}, listed in {}.deleted\n", start,
                           count_text(lost.deletions.size(), "key"), path);
  }
}

}  // namespace kvstore::cli
