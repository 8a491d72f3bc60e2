// mirror promote.
#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "commands_mirror.hpp"
#include "credentials.hpp"
#include "display.hpp"

namespace kvstore::cli {
namespace {

uint64_t lost_ms(const kv::Site& site) {
  const auto of = [](const kv::MirrorStatus& status) {
    return std::max(status.report.lag_ms, status.report.cluster_lag_ms) + status.report_age_ms;
  };
  uint64_t worst = of(site.home);
  for (const kv::SiteKeyspace& keyspace : site.keyspaces) {
    if (keyspace.status) worst = std::max(worst, of(*keyspace.status));
  }
  return worst;
}

bool confirm_promotion(const Options& options, mirror::Site& site, Io& io) {
  const kv::MirrorStatus& status = site.home().status();
  io.err << mirror_status_text(site, false) << '\n';
  if (status.is_primary()) {
    io.err << "The keyspaces that are not primaries will take over with what they have.\n";
  } else if (options.mirror.detaches) {
    io.err << "This cluster will accept writes, and so will the other one.\n";
  } else if (status.role == kv::MirrorRole::kStandby) {
    io.err << "Writes of the last " << seconds_text(lost_ms(site.view()))
           << " may be missing, and clients must read again.\n";
    if (!status.has_running_mirror() || !status.peer.prefixes.empty()) {
      io.err << (status.peer.prefixes.empty()
                     ? "The source accepts writes until a mirror reaches it."
                     : "No mirror will stop the source from accepting writes.")
             << " Keep clients away from it.\n";
    } else if (status.report.error.empty()) {
      io.err << "The source may still be working. 'mirror switch' would lose nothing.\n";
    }
  } else {
    io.err << "Any writes that its successor has accepted will be missing.\n";
  }
  return options.mirror.is_confirmed || confirm("Promote it?", io);
}

// Returns the keyspaces besides `default` that must be promoted, or the refusal.
client::Result<kv::Strings> keyspaces_to_promote(mirror::Site& site, const kv::Strings& left_out,
                                                 kv::Promotion promotion) {
  const auto is_left_out = [&](const std::string& name) {
    return std::ranges::count(left_out, name) != 0;
  };
  kv::Strings names = site.names();
  std::erase_if(names, is_left_out);
  const mirror::Failure unread = site.read(names);
  const kv::Site& view = site.view();
  std::erase_if(names, [&](const std::string& name) {
    return view.find(name)->status && view.find(name)->status->is_primary();
  });
  if (!view.home.is_whole && !names.empty()) {
    return mirror::refusal(fmt::format(
        "this cluster has no mirror of all its keyspaces: pass --keyspace for 'default' and for {}",
        mirror::keyspaces_text(names)));
  }
  kv::Strings unready = site.is_cluster() ? kv::unready_keyspaces(view, promotion) : kv::Strings();
  std::erase_if(unready, is_left_out);
  if (unready.empty()) return names;
  return mirror::refusal(
      fmt::format("this cluster has no complete and working copy of {}: to take over with the "
                  "others, pass --without {}{}",
                  mirror::keyspaces_text(unready), fmt::join(unready, ","),
                  unread ? " (" + unread->message + ")" : ""));
}

// A name that is mistyped would promote the keyspace that was to stay.
mirror::Failure check_selection(mirror::Site& site, const kv::Strings& left_out) {
  if (site.home().status().is_primary()) return std::nullopt;
  if (!site.is_cluster()) {
    const client::Result<mirror::Site> all = mirror::open_cluster_of(site.home());
    if (all && all->home().status().is_whole && !all->home().status().is_primary() &&
        !all->names().empty())
      return mirror::inseparable("take over");
  }
  const kv::Strings unready = kv::unready_keyspaces(site.view(), kv::Promotion::kFailover);
  for (const std::string& name : left_out) {
    if (site.view().find(name) == nullptr && std::ranges::count(unready, name) == 0)
      return mirror::refusal(fmt::format(
          "--without names '{}', which is not one of the other keyspaces: see 'mirror status'",
          name));
  }
  return std::nullopt;
}

// Only the status tells whether an earlier attempt of the call has succeeded.
mirror::Failure promote(mirror::Side& side, kv::Promotion promotion) {
  for (const uint64_t epoch = side.status().epoch; !side.status().is_primary();) {
    const mirror::Failure failed =
        side.cluster().take(kv::PromoteStep{side.status().version, promotion});
    const mirror::Failure unread = side.refresh();
    if (side.status().is_primary()) break;
    if (unread) return failed.value_or(*unread);
    if (!failed) return mirror::refusal("it was demoted again");
    if (failed->code != "mirror_changed" || side.status().epoch != epoch) return failed;
  }
  return std::nullopt;
}

}  // namespace

int run_mirror_promote(const Options& options, client::Client&, Io& io) {
  client::Result<mirror::Site> site = open_site(options, options.mirror.to, io);
  if (!site) return fail(options, io, site.error());
  mirror::Side& home = site->home();
  const kv::Strings& left_out = options.mirror.left_out;
  const auto promotion =
      options.mirror.detaches ? kv::Promotion::kDetach : kv::Promotion::kFailover;
  if (!home.status().can_take_over() && !options.mirror.detaches) {
    return fail_locally(
        options, io,
        "the first copy is not complete: --detach makes this cluster a primary with its old data");
  }
  if (const mirror::Failure failed = check_selection(*site, left_out))
    return fail(options, io, *failed);
  const client::Result<kv::Strings> names = keyspaces_to_promote(*site, left_out, promotion);
  if (!names) return fail(options, io, names.error());
  if (home.status().is_primary() && names->empty()) {
    return print_result(options, io, mirror_status_document(*site),
                        escape(home.address()) + " is already a primary.\n");
  }
  if (!confirm_promotion(options, *site, io))
    return fail_locally(options, io, "nothing was changed: answer y, or pass --yes");
  // This ends the mirror's changes of the catalog, and makes it fence the old primary.
  if (const mirror::Failure failed = promote(home, promotion)) return fail(options, io, *failed);
  mirror::Failure failed = site->refresh();
  const client::Result<kv::Strings> due =
      failed ? *failed : keyspaces_to_promote(*site, left_out, promotion);
  failed = !due ? due.error() : mirror::in_parallel(*due, [&](size_t i) {
    return promote(site->side((*due)[i]), promotion);
  });
  if (failed) {
    failed->message += "; 'default' is already the primary, so run this command again";
    return fail(options, io, *failed);
  }
  for (const std::string& name : left_out) {
    if (site->view().find(name) != nullptr)
      io.err << "The keyspace '" << name
             << "' was not promoted. Run this command again once it is complete, or delete it.\n";
  }
  return print_new_primary(options, *site, io);
}

}  // namespace kvstore::cli
