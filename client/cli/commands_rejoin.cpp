// mirror rejoin.
#include <algorithm>
#include <vector>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/host_port.hpp>

#include <fmt/format.h>

#include "commands_mirror.hpp"
#include "common/plaintext.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "json_out.hpp"
#include "kv/mirror/roles.hpp"
#include "lost_writes.hpp"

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

class Rejoin {
 public:
  Rejoin(const Options& options, mirror::Side primary, Io& io)
      : options_(options), io_(io), primary_(std::move(primary)), planned_(primary_.status()) {}

  // Checks all clusters before it changes one, and stops all writers before it saves any keys.
  mirror::Failure run() {
    MirrorSideOptions side = options_.mirror.to;
    if (mirror::Failure failed = add(side, options_.output)) return failed;
    for (int number = 2; const std::string& servers : options_.mirror.more_targets) {
      side.servers = sdk::split_addresses(servers);
      if (side.servers.empty()) return mirror::refusal("--also is empty");
      if (auto failed = add(side, fmt::format("{}.{}", options_.output, number++))) return failed;
    }
    if (mirror::Failure failed = check_successor()) return failed;
    for (Former& former : formers_) {
      if (mirror::Failure failed = fence(former.side)) return failed;
    }
    // A standby's files may have older values than those of its primary.
    std::ranges::stable_sort(formers_, {},
                             [](const Former& one) { return one.side.status().head.revision; });
    for (Former& former : formers_) {
      if (mirror::Failure failed = make_standby(former)) return failed;
    }
    if (!imports_.empty()) {
      io_.out << "To repeat the lost writes, run these in this order. They also "
                 "replace newer values, so try --dry-run first.\n"
              << imports_;
    }
    return std::nullopt;
  }

 private:
  struct Former {
    mirror::Side side;
    std::string path;
    bool own_rules;
    bool knows_fork;  // the new roles may hide that one side ran from old disks
  };

  mirror::Failure add(const MirrorSideOptions& given, const std::string& path) {
    client::Result<mirror::Side> side = open_side(options_, given, io_);
    if (auto failed = side ? refresh_both(primary_, *side) : side.error()) return failed;
    const kv::MirrorSide &its = side->status(), &primary = primary_.status();
    for (const Former& other : formers_) {
      if (other.side.status().cluster_id == its.cluster_id)
        return mirror::refusal(its.address + " is the same cluster as " + other.side.address());
    }
    const Objection objection = kv::plan_rejoin(primary, its, options_.force).objection;
    if (objection == Objection::kDone && !options_.mirror.more_targets.empty()) {
      io_.err << escape(objection_text(objection, primary, its)) << ".\n";
      return std::nullopt;
    }
    if (objection == Objection::kDone) return local_error(objection_text(objection, primary, its));
    if (objection != Objection::kNone)
      return mirror::refusal(objection_text(objection, primary, its));
    if (mirror::Failure failed = check_permission(*side)) return failed;
    const client::Result<bool> is_protected = needs_encryption(*side);
    if (!is_protected) return is_protected.error();
    if (*is_protected) {
      return mirror::refusal(
          fmt::format("{} is encrypted, but {} would not be: choose an --output on an encrypted "
                      "disk, and pass --allow-plaintext",
                      its.address, path),
          tools::kPlaintextRefused);
    }
    const bool own_rules = primary.has_peer(its)
                               ? primary.peer.own_rules
                               : its.peer.own_rules || (its.auth_on && !primary.auth_on);
    const bool knows_fork = kv::shared_revision(primary, its) != 0;
    formers_.push_back({std::move(*side), path, own_rules, knows_fork});
    return check_lost_writes_path(path);
  }

  // A former primary is promoted again, so its successor must step down.
  mirror::Failure check_successor() const {
    const kv::MirrorSide& primary = primary_.status();
    const auto is_successor = [&](const Former& one) { return primary_.has_peer(one.side); };
    if (primary.is_primary() || primary.follows() || std::ranges::any_of(formers_, is_successor))
      return std::nullopt;
    return mirror::refusal(
        fmt::format("{0} has replaced {1}: pass it as --from or --also. If it is lost, promote {1}",
                    primary.peer.address, primary.address));
  }

  // Running mirrors can change both roles meanwhile, and `former` takes writes until it is fenced.
  mirror::Failure fence(mirror::Side& former) {
    const kv::MirrorSide& primary = primary_.status();
    for (;;) {
      if (mirror::Failure failed = refresh_both(primary_, former)) return failed;
      const kv::Rejoin plan = kv::plan_rejoin(primary, former.status(), /*force=*/true);
      if (plan.objection != Objection::kNone && plan.objection != Objection::kDone)
        return mirror::refusal(objection_text(plan.objection, primary, former.status()));
      const std::optional<kv::DemoteStep> step = kv::fence_step(primary, former.status());
      if (!plan.promotion && !step) return std::nullopt;
      mirror::Failure failed =
          plan.promotion ? promote(*plan.promotion, former) : former.take(*step);
      if (failed && failed->code != "mirror_changed") return failed;
    }
  }

  mirror::Failure promote(const kv::PromoteStep& step, const mirror::Side& former) {
    if (const uint64_t level = primary_.status().feature_level; level < kv::kLineageLevel) {
      return mirror::refusal(
          fmt::format("{} has feature level {}, and needs {} to replace {}: finish its upgrade",
                      primary_.address(), level, kv::kLineageLevel, former.address()));
    }
    if (mirror::Failure failed = primary_.take(step)) return failed;
    io_.err << escape(fmt::format(
                   "{} is the primary from revision {} on, above all revisions of {}. Its clients "
                   "must read again.",
                   primary_.address(), primary_.status().handover.revision, former.address()))
            << '\n';
    return std::nullopt;
  }

  mirror::Failure make_standby(Former& former) {
    const kv::MirrorSide &primary = primary_.status(), &its = former.side.status();
    const uint64_t shared = former.knows_fork ? kv::shared_revision(primary, its) : 0;
    const client::Result<LostWrites> lost =
        save_lost_writes(primary_, planned_, former.side, shared, former.path);
    if (!lost) return lost.error();
    const bool replaces = lost->revision == 0 || kv::plan_rejoin(primary, its, true).replaces;
    // Only the keys may have shown that the histories differ.
    if (replaces && primary.is_primary() &&
        !kv::check_replaceable(its.head.revision, primary.head.revision).ok()) {
      const kv::PromoteStep raise{primary.version, kv::Promotion::kFailover, {}, its.head.revision};
      if (mirror::Failure failed = promote(raise, former.side)) return failed;
    }
    kv::FollowStep step = kv::follow_step(primary, its, primary.as_peer({}, former.own_rules));
    step.force = replaces;
    if (mirror::Failure failed = former.side.cluster().take(step)) return failed;
    print(former, *lost);
    return std::nullopt;
  }

  void add_import(const char* flags, const std::string& path) {
    const client::ClientOptions& to = primary_.options().client;
    imports_ += escape(fmt::format(
                    "  kvstore-client --server {}{} import {}{}", quoted(to.servers.front()),
                    to.keyspace.empty() ? "" : " --keyspace " + to.keyspace, flags, quoted(path))) +
                '\n';
  }

  void print(const Former& former, const LostWrites& lost) {
    const std::string address = escape(former.side.address()), path = escape(former.path);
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
                         {"cluster_id", former.side.status().cluster_id}},
                        io_.out);
    }
    io_.out << fmt::format("Written after revision {}: {}, saved in {}\n", lost.revision,
                           count_text(lost.puts, "key"), path);
    if (lost.puts != 0) add_import("", former.path);
    if (!lost.deletions.empty()) {
      if (lost.has_history) add_import("--delete ", former.path + ".deleted");
      io_.out << fmt::format("Deleted: {}, listed in {}.deleted\n",
                             count_text(lost.deletions.size(), "key"), path);
    }
    io_.out << fmt::format(
        "{} is a standby now. A mirror between it and {} replaces its data: start one if none is "
        "running.\n",
        address, escape(primary_.address()));
  }

  const Options& options_;
  Io& io_;
  mirror::Side primary_;
  const kv::MirrorSide planned_;  // the primary's status at the start
  std::vector<Former> formers_;
  std::string imports_;  // one command on each line
};

}  // namespace

int run_mirror_rejoin(const Options& options, client::Client&, Io& io) {
  client::Result<mirror::Side> primary = open_side(options, options.mirror.from, io);
  const mirror::Failure failed =
      primary ? Rejoin(options, std::move(*primary), io).run() : primary.error();
  return failed ? fail(options, io, *failed) : kExitDone;
}

}  // namespace kvstore::cli
