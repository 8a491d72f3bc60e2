// A state machine that stands for a whole cluster, with the operations of its mirror.
#pragma once

#include <string>
#include <vector>

#include "kv/read/reader.hpp"
#include "support/mirroring.hpp"
#include "support/sample_rules.hpp"
#include "unit/kv/kv_testing.hpp"

namespace kvstore::kv::test {

using namespace kvstore::test;

inline MirrorPeer some_peer() {
  return {"peer", "peer.example"};
}

inline std::string feed_of(const std::vector<FeedRecord>& records) {
  std::string bytes;
  for (const FeedRecord& record : records) append_feed_record(record, &bytes);
  return bytes;
}

inline Txn put_once(const std::string& id, uint64_t known_revision) {
  return {{}, {put(id, "v")}, {}, RequestId{"", id, {1, 2}, known_revision}};
}

struct Site : Machine {
  explicit Site(const Limits& lowered = {}) : Machine(lowered) {
    must(RaiseLevel{kFeatureLevelMax});
  }

  std::unique_ptr<View> view() { return store.open_view().value(); }
  MirrorState state() const { return *machine->mirror(); }
  uint64_t version() const { return state().version; }
  uint64_t revision() const { return machine->revision(); }
  FeedPosition head() { return read_feed_head(*view()).value(); }
  Result<FeedPage> feed(const FeedQuery& query) { return serve_query(*view(), query); }
  bool equals(Site& other) {
    return revision() == other.revision() &&
           describe_keys(*view()) == describe_keys(*other.view()) &&
           describe_records(*view()) == describe_records(*other.view());
  }

  CommandResult run_encoded(const std::string& command) {
    if (on_entry) on_entry(command);
    const LogEntry entry{1, ++index, LogEntry::Kind::kCommand, command};
    std::vector<CommandResult> results;
    const Status applied = machine->apply({&entry, 1}, &results);
    REQUIRE_MESSAGE(applied.ok(), applied.to_string());
    return results.front();
  }
  // Runs a command as root, if there is such a user.
  CommandResult run(const Command& command) {
    const auth::RulesPtr rules = machine->rules();
    auth::Caller caller;
    if (const auth::User* root = rules->user(auth::kRootName))
      caller = {root->number, root->generation, 0, rules->revision()};
    std::string encoded = encode_command(command, caller);
    stamp_time(&encoded, time_ms);
    stamp_unix_time(&encoded, time_ms);
    return run_encoded(encoded);
  }
  CommandResult run(const MirrorStep& step) { return run(command_of(step, index)); }
  void must(const auto& command) {
    const CommandResult result = run(command);
    REQUIRE_MESSAGE(result.code == Code::kOk, result.message);
  }
  // Requires that the command fails and changes nothing.
  CommandResult refusal(const auto& command) {
    const auto before = store.data().contents();
    CommandResult result = run(command);
    REQUIRE(result.code != Code::kOk);
    REQUIRE((store.data().contents() == before));
    return result;
  }

  uint64_t upload(Bytes bytes) {
    static uint64_t id = 1'000;  // unique among all sites, because a base brings its ids along
    id++;
    for (uint32_t part = 0; part < part_count(bytes.size()); part++)
      must(UploadPart{id, part, std::string(bytes.substr(part * kPartBytes, kPartBytes))});
    return id;
  }
  InstallStep install_step(Bytes base) { return {version(), upload(base), base.size()}; }
  ApplyStep apply_step(const std::vector<FeedRecord>& records) const {
    return {version(), state().position, feed_of(records)};
  }
  // Uploads the large values among the records.
  ApplyStep apply_step(Site& source, std::vector<FeedRecord> records) {
    for (FeedRecord& record : records) {
      auto* change = std::get_if<KeyChange>(&record);
      if (change == nullptr || change->large_bytes == 0) continue;
      std::string value;
      while (value.size() < change->large_bytes) {
        const ValueQuery query{std::string(change->key), change->revision, value.size()};
        value += serve_query(*source.view(), query).value().data;
      }
      change->upload_id = upload(value);
    }
    return apply_step(records);
  }

  void install(Site& source) { must(install_step(base_of(source.store.data()))); }
  void follow(Site& source, bool force = false, const MirrorPeer& peer = some_peer()) {
    must(FollowStep{version(), peer, source.state().epoch, source.head(), force});
    install(source);
  }
  // Applies the whole feed, and returns the number of its pages.
  uint64_t catch_up(Site& source) {
    uint64_t pages = 0;
    while (!state().position.includes(source.head())) {
      FeedPage page;
      page.next = state().position;
      std::string records;
      do {
        page = source.feed({page.next, page.next_change, state().peer.prefixes}).value();
        REQUIRE(page.records.size() <= 2 * kMirrorPageBytes + kPartBytes + kKeyBytesMax);
        records += page.records;
        pages++;
      } while (page.next_change != 0);
      must(apply_step(source, decode_feed(records).value()));
    }
    return pages;
  }
  // Makes this standby the primary, and `source` its standby.
  void switch_from(Site& source) {
    source.must(DemoteStep{source.version(), some_peer(), state().epoch});
    catch_up(source);
    must(PromoteStep{version(), Promotion::kSwitch, source.state().handover});
    source.must(FollowStep{source.version(), some_peer(), state().epoch, state().handover});
  }

  std::function<void(const std::string&)> on_entry;
};

// A primary at revision 2 with the key "k" under lease 7, and its standby.
struct Pair {
  Pair() {
    a.must(LeaseGrant{7, 1'000});
    a.must(txn({put_leased("k", "v", 7)}));
    b.follow(a);
  }
  Site a, b;
};

}  // namespace kvstore::kv::test
