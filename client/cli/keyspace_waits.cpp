#include "keyspace_waits.hpp"

#include <algorithm>
#include <map>
#include <thread>

#include <fmt/format.h>

#include "display.hpp"
#include "keyspace_problem.hpp"
#include "progress.hpp"

namespace kvstore::cli {
namespace {

using client::Keyspace;

constexpr std::chrono::milliseconds kKeyspacePoll = 250ms;
constexpr std::chrono::seconds kBlockedQuietly{3};  // long enough for an election

bool has_replica(const Keyspace& keyspace, const char* state) {
  return std::ranges::count(keyspace.replicas, state, &Keyspace::Replica::state) != 0;
}

client::Result<client::KeyspaceList> await_keyspaces(
    client::Client& client, Progress& progress,
    const std::function<bool(const Keyspace&)>& is_busy) {
  for (uint64_t total = 0;; std::this_thread::sleep_for(kKeyspacePoll)) {
    auto list = client.list_keyspaces();
    if (!list) return list;
    std::vector<Keyspace> busy;
    std::ranges::copy_if(list->keyspaces, std::back_inserter(busy), is_busy);
    if (busy.empty()) {
      progress.finish();
      return list;
    }
    total = std::max<uint64_t>(total, busy.size());
    progress.set_total(total, "keyspaces");
    progress.update(total - busy.size(), escape(busy[0].name) + ": " + replicas_text(busy[0]));
  }
}

}  // namespace

std::string replicas_text(const Keyspace& keyspace) {
  std::vector<std::string> all;
  for (const Keyspace::Replica& replica : keyspace.replicas) {
    std::string note = replica.state;
    if (replica.received_bytes != 0)
      note += ", " + format_bytes(replica.received_bytes) + " received";
    if (replica.lag != 0) note += ", lag " + std::to_string(replica.lag);
    all.push_back(replica.node_id + (note == "voter" ? "" : " (" + note + ")"));
  }
  return escape(fmt::format("{}", fmt::join(all, ", ")));
}

client::Error lost_quorum_error(const std::string& problem) {
  return {client::ErrorKind::kRefused, "quorum_loss", problem};
}

std::optional<client::Error> await_moves(const Options& options, client::Client& client, Io& io,
                                         const std::string& name) {
  const auto is_moving = [&](const Keyspace& one) {
    return one.name != "default" && (name.empty() || one.name == name) &&
           (has_replica(one, "leaving") || has_replica(one, "joining") ||
            (one.name == name && is_move_blocked(one)));
  };
  struct Block {
    std::chrono::steady_clock::time_point since = std::chrono::steady_clock::now();
    std::string shown;
  };
  std::map<std::string, Block> blocks;
  Progress progress(io, options.command);
  const auto done = await_keyspaces(client, progress, [&](const Keyspace& one) {
    if (!is_moving(one) || has_lost_quorum(one)) return false;
    if (!is_move_blocked(one) && !one.leader.empty()) {
      blocks.erase(one.name);
      return true;
    }
    Block& block = blocks[one.name];
    const auto time = std::chrono::steady_clock::now() - block.since;
    if (const auto limit = options.keyspaces.give_up_after; limit && time >= *limit) return false;
    const std::string problem = problem_of(one);
    if (time >= kBlockedQuietly && options.format == Format::kTable &&
        std::exchange(block.shown, problem) != problem) {
      progress.finish();
      io.err << "waiting: " << escape(problem) << std::endl;
    }
    return true;
  });
  if (!done) return done.error();
  const auto stuck = std::ranges::find_if(done->keyspaces, is_moving);
  if (stuck == done->keyspaces.end()) return std::nullopt;
  if (!has_lost_quorum(*stuck))
    return client::Error{client::ErrorKind::kRefused, "move_blocked", problem_of(*stuck)};
  return lost_quorum_error("a move cannot end, because " + problem_of(*stuck));
}

client::Result<Keyspace> await_restore(const Options& options, client::Client& client, Io& io,
                                       const std::string& name, const std::string& founder) {
  Progress progress(io, options.command);
  auto heard = std::chrono::steady_clock::now();
  const auto done = await_keyspaces(client, progress, [&](const Keyspace& one) {
    const auto replica = std::ranges::find(one.replicas, founder, &Keyspace::Replica::node_id);
    if (one.name != name || !one.leader.empty() || replica == one.replicas.end() ||
        has_lost_quorum(one))
      return false;
    const auto now = std::chrono::steady_clock::now();
    if (replica->state != "unreachable") heard = now;
    return replica->state != "lost" && now - heard < kBlockedQuietly;
  });
  return done ? client.get_keyspace(name) : done.error();
}

}  // namespace kvstore::cli
