// mirror rejoin.
#include <filesystem>
#include <set>
#include <sstream>

#include <fmt/format.h>

#include "backup/change_file.hpp"
#include "commands_mirror.hpp"
#include "durable_output.hpp"
#include "exit_code.hpp"
#include "export_lines.hpp"

namespace kvstore::cli {
namespace {

// The writes of an old primary after the last change that reached its standby.
struct LostWrites {
  uint64_t puts = 0;
  std::set<std::string> deletions;  // bounded by the history of the cluster
  bool knows_deletions = true;
  bool has_rules = false;
};

mirror::Failure find_deletions(mirror::Side& old_primary, uint64_t revision, LostWrites* lost) {
  const kv::FeedPosition& head = old_primary.status().head;
  kv::FeedQuery query{{revision, head.events, head.requests}};
  while (query.change != 0 || query.from.revision < head.revision) {
    const client::Result<kv::FeedPage> page = old_primary.cluster().ask(query);
    lost->knows_deletions = page.ok();
    if (!page) return page.error().code == "compacted" ? mirror::Failure() : page.error();
    const Result<std::vector<kv::FeedRecord>> records = kv::decode_feed(page->records);
    if (!records) return mirror::refusal(records.status().message());
    for (const kv::FeedRecord& record : *records) {
      const auto* change = std::get_if<kv::KeyChange>(&record);
      if (change == nullptr || change->key.starts_with(backup::kStatusPrefix)) continue;
      lost->deletions.erase(std::string(change->key));
      // The new primary ends its leases itself, and their holders may have renewed them there.
      if (change->version == 0 && !change->origin.expired) lost->deletions.emplace(change->key);
    }
    query = {page->next, page->next_change};
  }
  return std::nullopt;
}

// Also returns true if that is unknown.
bool has_changed_rules(mirror::Side& old_primary, const kv::FeedPosition& since) {
  const auto page = old_primary.cluster().ask(kv::FeedQuery{.from = since, .only_rules = true});
  if (!page) return true;
  const Result<std::vector<kv::FeedRecord>> records = kv::decode_feed(page->records);
  return !records ||
         (!records->empty() && std::holds_alternative<kv::SystemEvent>(records->front()));
}

mirror::Failure save_deletions(const std::set<std::string>& keys, const std::string& path) {
  DurableOutput file(path, path + ".part");
  std::optional<std::string> problem = file.open();
  for (auto key = keys.begin(); key != keys.end() && !problem; ++key) {
    Json line;
    add_key(line, *key);
    problem = file.write(line.dump() + '\n');
  }
  if (!problem) problem = file.commit(/*replace=*/false);
  return problem ? mirror::refusal(*problem) : mirror::Failure();
}

// Reads the current keys, so it needs no history.
mirror::Failure save_puts(client::Client& client, uint64_t revision, const std::string& path,
                          LostWrites* lost) {
  DurableOutput file(path, path + ".part");
  std::optional<std::string> problem = file.open();
  if (problem) return mirror::refusal(*problem);
  std::ostringstream lines;
  ExportWriter writer(lines);
  client::ListOptions all;
  all.limit = 0;
  const auto listed = client.stream(all, [&](const client::Item& item) {
    if (item.mod_revision <= revision || item.key.starts_with(backup::kStatusPrefix)) return true;
    writer.add(item);
    problem = file.write(lines.view());
    lines.str({});
    return !problem;
  });
  if (!listed) return problem ? mirror::refusal(*problem) : listed.error();
  writer.finish(/*complete=*/true);
  lost->puts = writer.keys();
  problem = file.write(lines.view());
  if (!problem) problem = file.commit(/*replace=*/false);
  return problem ? mirror::refusal(*problem) : mirror::Failure();
}

mirror::Failure check_rejoin(const mirror::Side& primary, const mirror::Side& former,
                             const std::string& path) {
  if (!primary.has_left(former, kv::Promotion::kFailover) || former.status().follows() ||
      primary.status().epoch <= former.status().epoch || !primary.status().peer.prefixes.empty()) {
    return mirror::refusal(
        fmt::format("{} was not promoted in place of {}: pass the new primary as --from, and the "
                    "old one as --to",
                    primary.address(), former.address()));
  }
  for (const std::string& name : {path, path + ".deleted"}) {
    std::error_code ignored;
    if (std::filesystem::exists(name, ignored))
      return mirror::refusal(name + " already exists: choose another --output");
  }
  return std::nullopt;
}

client::Result<LostWrites> rejoin(const mirror::Side& primary, mirror::Side& former,
                                  const std::string& path) {
  const kv::MirrorStatus& its = primary.status();
  mirror::Failure failed = check_rejoin(primary, former, path);
  if (!failed && former.status().is_primary()) failed = demote(former, primary);
  // A running mirror may have been first.
  if (failed && failed->code == "mirror_changed") failed = former.refresh();
  if (!failed && former.status().is_primary())
    failed = mirror::refusal("the roles have changed meanwhile");
  LostWrites lost;
  if (!failed) failed = find_deletions(former, its.position.revision, &lost);
  if (!failed) failed = save_puts(former.cluster().client(), its.position.revision, path, &lost);
  if (!failed && !lost.deletions.empty())
    failed = save_deletions(lost.deletions, path + ".deleted");
  if (failed) return *failed;
  lost.has_rules = !its.peer.own_rules && has_changed_rules(former, its.position);
  failed = former.cluster().take(kv::FollowStep{former.status().version,
                                                primary.as_peer({}, its.peer.own_rules), its.epoch,
                                                its.head, /*force=*/true});
  if (failed) return *failed;
  return lost;
}

}  // namespace

int run_mirror_rejoin(const Options& options, client::Client&, Io& io) {
  client::Result<MirrorSides> sides = open_mirror_sides(options, io);
  if (!sides) return fail(options, io, sides.error());
  auto& [primary, former] = *sides;
  if (former.follows(primary))
    return fail_locally(options, io, former.address() + " is already a standby of that cluster");
  const client::Result<LostWrites> lost = rejoin(primary, former, options.output);
  if (!lost) return fail(options, io, lost.error());
  if (!lost->knows_deletions)
    io.err << "Warning: the old primary has compacted its history, so its deletions are unknown.\n";
  if (lost->has_rules)
    io.err << "Warning: users, roles or quotas may have changed on the old primary. Repeat such "
              "changes.\n";
  const uint64_t revision = primary.status().position.revision;
  if (options.format == Format::kJson) {
    print_json(
        {{"revision", revision}, {"puts", lost->puts}, {"deletions", lost->deletions.size()}},
        io.out);
    return kExitDone;
  }
  const std::string path = escape(options.output);
  io.out << fmt::format("Written after revision {}: {}, saved in {}\n", revision,
                        count_text(lost->puts, "key"), path);
  if (!lost->deletions.empty())
    io.out << fmt::format("Deleted: {}, listed in {}.deleted\n",
                          count_text(lost->deletions.size(), "key"), path);
  io.out << escape(former.address())
         << " is a standby now. The mirror replaces its data: start it if it is not running.\n";
  return kExitDone;
}

}  // namespace kvstore::cli
