// A node applies only commands of a feature level that it supports.  A real older version stops at
// any other command, but a simulated one has today's code and would execute it.
#include <fmt/format.h>

#include "kv/commands/command_codec.hpp"
#include "kv/commands/validate.hpp"
#include "sim/invariants.hpp"

namespace kvstore::sim {
namespace {

class KnownCommands final : public Invariant {
 public:
  const char* name() const override { return "old members know each command"; }

  void on_applied(Checker& checker, SimNode& node, const raft::Entry& entry,
                  const kv::CommandResult&) override {
    const uint32_t supported = node.config.options.feature_level_max;
    if (supported == kv::kFeatureLevelMax || entry.kind != raft::EntryKind::kCommand) return;
    const Result<kv::DecodedCommand> decoded = kv::decode_command(entry.data.view());
    KVS_ASSERT(decoded.ok());
    const uint32_t level = kv::required_level(decoded->command);
    if (level <= supported) return;
    checker.violated(name(), fmt::format("{} supports level {} and applies entry {} of level {}",
                                         node.name(), supported, entry.id.index.value, level));
  }
};

}  // namespace

std::unique_ptr<Invariant> known_commands() {
  return std::make_unique<KnownCommands>();
}

}  // namespace kvstore::sim
