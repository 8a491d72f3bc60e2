// mirror rejoin.
#include <algorithm>
#include <filesystem>
#include <list>
#include <map>
#include <set>

#include <kvstore/sdk/text/host_port.hpp>

#include <fmt/format.h>

#include "commands_mirror.hpp"
#include "common/durable_output.hpp"
#include "display.hpp"
#include "exit_code.hpp"
#include "keyspace_rejoin.hpp"
#include "mirror/catalog_copy.hpp"
#include "snapshot_save.hpp"

namespace kvstore::cli {
namespace {

// Returns a new path in the folder.  An interrupted rejoin may have left files that must stay.
std::string unused_path(const std::string& folder, const std::string& name, const char* suffix) {
  for (int number = 1;; number++) {
    const std::string path = fmt::format("{}/{}{}{}", folder, name,
                                         number == 1 ? "" : fmt::format(".{}", number), suffix);
    if (!has_lost_writes_at(path)) return path;
  }
}

bool is_restored(const kv::MirrorSide& side) {
  return !side.lineage.empty() && side.lineage.back().cause == kv::Timeline::Cause::kRestore;
}

// One keyspace may rejoin alone once its `default` follows, as after a recovery.
mirror::Failure check_separable(const mirror::Site& former) {
  if (former.is_cluster()) return std::nullopt;
  const client::Result<mirror::Site> all = mirror::open_cluster_of(former.home());
  const bool stays_behind =
      all && kv::stops_all_keyspaces(all->home().status()) && !all->names().empty();
  return stays_behind ? mirror::inseparable("rejoin") : mirror::Failure();
}

// Checks all clusters before it changes one, and stops all writers before it saves any keys.
// `default` is the first to be fenced, and the last to follow.
class Rejoin {
 public:
  Rejoin(const Options& options, mirror::Site primary, Io& io)
      : options_(options), io_(io), primary_(std::move(primary)) {}

  mirror::Failure run();

 private:
  struct Former {
    mirror::Site site;
    std::string folder;  // for the files of its other keyspaces
    bool is_whole = false;
    std::optional<std::string> done = {};  // why its `default` needs no rejoin
    bool has_work = false;
    kv::Strings unpaired = {};
  };

  mirror::Failure add(const MirrorSideOptions& given, const std::string& suffix);
  mirror::Failure plan_keyspaces();
  mirror::Failure plan_keyspaces(Former& former);
  mirror::Failure fence_keyspaces();
  mirror::Failure save_unpaired(Former& former, const std::string& name);
  void warn_of_catalog(mirror::Site& former);
  void print_end();

  const Options& options_;
  Io& io_;
  mirror::Site primary_;
  std::list<Former> formers_;
  std::set<std::string> earlier_files_;  // of the keyspaces that an interrupted run has finished
  std::string imports_, restores_;       // one command on each line
  KeyspaceRejoin home_{options_, &primary_.home(), &imports_, io_};
  std::map<std::string, KeyspaceRejoin> keyspaces_;
};

mirror::Failure Rejoin::run() {
  MirrorSideOptions side = options_.mirror.to;
  mirror::Failure failed = add(side, "");
  for (int number = 2; const std::string& servers : options_.mirror.more_targets) {
    side.servers = sdk::split_addresses(servers);
    if (!failed)
      failed = side.servers.empty() ? mirror::refusal("--also is empty")
                                    : add(side, fmt::format(".{}", number++));
  }
  if (failed || (failed = home_.check_successor()) || (failed = plan_keyspaces())) return failed;
  for (const Former& former : formers_) {
    if (former.has_work) continue;
    if (formers_.size() == 1) return local_error(*former.done);
    io_.err << escape(*former.done) << ".\n";
  }
  // The catalogs can change until then.
  if ((failed = home_.fence()) || (failed = plan_keyspaces()) || (failed = fence_keyspaces()))
    return failed;
  for (Former& former : formers_) {
    if (former.is_whole && !former.done) warn_of_catalog(former.site);
  }
  for (auto& [name, keyspace] : keyspaces_) {
    if ((failed = keyspace.finish())) return mirror::in_keyspace(name, *failed);
  }
  for (Former& former : formers_) {
    for (const std::string& name : former.unpaired) {
      if ((failed = save_unpaired(former, name))) return mirror::in_keyspace(name, *failed);
    }
  }
  if ((failed = home_.finish())) return failed;
  print_end();
  return std::nullopt;
}

mirror::Failure Rejoin::add(const MirrorSideOptions& given, const std::string& suffix) {
  client::Result<mirror::Site> site = open_site(options_, given, io_);
  if (!site) return site.error();
  for (Former& other : formers_) {
    if (other.site.home().status().cluster_id == site->home().status().cluster_id)
      return mirror::refusal(site->home().address() + " is the same cluster as " +
                             other.site.home().address());
  }
  if (mirror::Failure failed = check_separable(*site)) return failed;
  std::error_code ignored;
  const bool has_folder = std::filesystem::is_directory(options_.output, ignored);
  const std::string output =
      options_.output + (has_folder && !suffix.empty() ? "/cluster" : "") + suffix;
  Former& former =
      formers_.emplace_back(Former{std::move(*site), has_folder ? output : output + ".keyspaces"});
  const kv::MirrorSide& its = former.site.home().status();
  const kv::MirrorSide& own = primary_.home().status();
  // A restore or a recovery forgets whether the pair was whole.
  const bool may_be_whole =
      (is_restored(its) || is_restored(own)) && kv::share_a_cluster(its.lineage, own.lineage);
  former.is_whole = mirror::can_be_whole(primary_, former.site) &&
                    (its.is_whole || own.is_whole || (may_be_whole && options_.force));
  if (!former.is_whole && primary_.is_cluster() && !former.site.names().empty()) {
    return mirror::refusal(fmt::format(
        "{} pass --keyspace for 'default', and for each of {} that must rejoin",
        may_be_whole ? "one cluster was restored or recovered. To save and replace all keyspaces, "
                       "pass --force. Otherwise,"
                     : "these clusters had no mirror of all keyspaces:",
        mirror::keyspaces_text(former.site.names())));
  }
  const std::string& name = former.site.home().options().client.keyspace;
  const std::string path =
      has_folder ? unused_path(former.folder, name.empty() ? "default" : name, ".ndjson") : output;
  const bool stays_whole = its.is_whole && kv::can_be_whole(primary_.home().status(), its);
  mirror::Failure failed = home_.add(&former.site.home(), path, former.is_whole || stays_whole);
  if (failed && failed->code == "done") former.done = std::exchange(failed, std::nullopt)->message;
  former.has_work = !former.done;
  if (failed || former.done) return failed;
  if (Status s = has_folder ? tools::make_folders(former.folder) : Status(); !s.ok())
    return local_error(s.message());
  return check_lost_writes_path(path);
}

mirror::Failure Rejoin::plan_keyspaces() {
  keyspaces_.clear();
  if (std::ranges::none_of(formers_, &Former::is_whole)) return std::nullopt;
  mirror::Failure failed = primary_.refresh();
  if (failed || (failed = primary_.read(primary_.names()))) return failed;
  for (Former& former : formers_) {
    if (former.is_whole && (failed = plan_keyspaces(former))) return failed;
  }
  return std::nullopt;
}

mirror::Failure Rejoin::plan_keyspaces(Former& former) {
  mirror::Failure failed = former.site.refresh();
  if (failed) return failed;
  if ((failed = former.site.read(former.site.names()))) {
    failed->message +=
        ". If one has lost its quorum, run 'keyspace recover' or 'keyspace delete' there";
    return failed;
  }
  former.unpaired.clear();
  const kv::Site& listed = primary_.view();
  for (const kv::SiteKeyspace& keyspace : former.site.view().keyspaces) {
    const std::string& name = keyspace.name;
    mirror::Side& side = former.site.side(name);
    const std::string path = unused_path(former.folder, name, ".ndjson");
    if (kv::is_empty_copy(side.status()) && listed.partner_of(keyspace) != nullptr) continue;
    if (kv::rejoin_partner(listed, keyspace) == nullptr) {
      former.unpaired.push_back(name);
      failed = check_savable(side, path);
    } else {
      failed =
          keyspaces_
              .try_emplace(name, options_, &primary_.side(name), &imports_, io_, /*is_part=*/true)
              .first->second.add(&side, path);
      if (failed && failed->code == "done") {
        const std::string earlier = former.folder + "/" + name + ".ndjson";
        if (!former.done && earlier != path) earlier_files_.insert(earlier);
        continue;
      }
    }
    if (failed) return mirror::in_keyspace(name, *failed);
    former.has_work = true;
    if (Status s = tools::make_folders(former.folder); !s.ok()) return local_error(s.message());
  }
  return std::nullopt;
}

mirror::Failure Rejoin::fence_keyspaces() {
  for (auto& [name, keyspace] : keyspaces_) {
    if (mirror::Failure failed = keyspace.fence()) return mirror::in_keyspace(name, *failed);
  }
  for (Former& former : formers_) {
    for (const std::string& name : former.unpaired) {
      mirror::Side& side = former.site.side(name);
      while (side.status().is_primary()) {
        const kv::Site& own = former.site.view();
        mirror::Failure failed =
            side.take(kv::site_fence_step(primary_.view(), own, *own.find(name)));
        if (failed && failed->code == "mirror_changed") failed = side.refresh();
        if (failed) return mirror::in_keyspace(name, *failed);
      }
    }
  }
  // If the chosen cluster was fenced itself, so are the keyspaces that only it has.
  for (const kv::SiteKeyspace& keyspace : primary_.view().keyspaces) {
    const auto& its = keyspace.status;
    if (!primary_.home().status().is_primary() || !its || its->role != kv::MirrorRole::kFenced)
      continue;
    if (auto failed = primary_.side(keyspace.name)
                          .take(kv::PromoteStep{its->version, kv::Promotion::kFailover}))
      return mirror::in_keyspace(keyspace.name, *failed);
  }
  return std::nullopt;
}

// The mirror will undo these changes, which no file has.
void Rejoin::warn_of_catalog(mirror::Site& former) {
  const std::string address = escape(former.home().address());
  const kv::Site& own = former.view();
  for (const kv::SiteKeyspace& keyspace : primary_.view().keyspaces) {
    const kv::SiteKeyspace* partner = own.partner_of(keyspace);
    if (partner != nullptr && partner->settings != keyspace.settings) {
      io_.err << fmt::format(
          "Warning: '{}' has other settings on the primary. On {}, they were {}.\n", keyspace.name,
          address, escape(partner->settings));
    } else if (partner == nullptr && own.home.wrote_last_timeline() && keyspace.status &&
               keyspace.status->promotion == kv::Promotion::kFailover) {
      io_.err << fmt::format("Warning: '{}' was deleted on {}, but the primary still has it.\n",
                             keyspace.name, address);
    }
  }
}

mirror::Failure Rejoin::save_unpaired(Former& former, const std::string& name) {
  mirror::Side& side = former.site.side(name);
  const std::string id = side.status().cluster_id;
  const bool has_data = !kv::is_empty_copy(side.status());
  const std::string path = unused_path(former.folder, name, ".snapshot");
  mirror::Failure failed =
      has_data ? save_snapshot_file(side.cluster().client(), path, io_) : mirror::Failure();
  if (failed) return failed;
  do {
    if ((failed = former.site.refresh())) return failed;
    const kv::SiteKeyspace* listed = former.site.view().find(name);
    if (listed != nullptr && listed->cluster_id == id) failed = former.site.remove(name);
  } while (failed && failed->code == "mirror_changed");
  if (failed || !has_data) return failed;
  const bool has_namesake = primary_.view().find(name) != nullptr;
  print_result(
      options_, io_, {{"keyspace", name}, {"snapshot", path}, {"cluster_id", id}},
      fmt::format("{}: The primary has {} keyspace of this name. Saved in {}, and deleted\n", name,
                  has_namesake ? "another" : "no", escape(path)));
  restores_ += fmt::format(
      "  kvstore-client snapshot restore {0} --as-keyspace {1} --data-dir DIR\n"
      "  kvstore-client keyspace create {1} --restore-on NODE\n",
      escape(quoted(path)), has_namesake ? name + "-lost" : name);
  return std::nullopt;
}

void Rejoin::print_end() {
  for (const std::string& path : earlier_files_)
    io_.err << "An earlier run has saved lost writes in " << escape(path) << ": import them too.\n";
  if (options_.format == Format::kJson) return;
  for (Former& former : formers_) {
    if (!former.has_work) continue;
    io_.out << fmt::format(
        "{} is a standby now. A mirror between it and {} replaces its data: start one if none is "
        "running.\n",
        escape(former.site.home().address()), escape(primary_.home().address()));
  }
  if (!imports_.empty()) {
    io_.out
        << "To repeat the lost writes, run these in this order, with your usual access. They also "
           "replace newer values, so try --dry-run first.\n"
        << imports_;
  }
  if (!restores_.empty()) {
    io_.out << "To bring a saved keyspace back, run these on a NODE of the primary, with its data "
               "directory:\n"
            << restores_;
  }
}

}  // namespace

int run_mirror_rejoin(const Options& options, client::Client&, Io& io) {
  client::Result<mirror::Site> primary = open_site(options, options.mirror.from, io);
  const mirror::Failure failed =
      primary ? Rejoin(options, std::move(*primary), io).run() : primary.error();
  return failed ? fail(options, io, *failed) : kExitDone;
}

}  // namespace kvstore::cli
