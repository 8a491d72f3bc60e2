// Goal: a standby always equals its source at the standby's revision.
// Method: two sites take turns as the primary, which runs random commands.  A third follows one of
// them, and a fourth copies a prefix.  Their mirrors lag, cut pages anywhere, and repeat old steps.
// Each site's log also runs on a second member, in random groups and with restarts.
#include <array>

#include "kv/watch/change_reader.hpp"
#include "unit/kv/command_generator.hpp"
#include "unit/mirror/site.hpp"

namespace kvstore::kv::test {
namespace {

Limits low_limits() {
  Limits limits;
  limits.requests.records_max = 4;
  limits.lease_end_keys_max = 1;
  return limits;
}

std::string describe_changes(Site& site, uint64_t first) {
  std::string text;
  const auto add = [&text](const ChangeView& change) {
    const ItemView& now = change.now;
    append_feed_record(KeyChange{change.revision, change.origin, now.key, now.version,
                                 now.create_revision, now.lease, now.ttl_ms, now.value},
                       &text);
    return true;
  };
  REQUIRE(read_changes(*site.view(), {first, 0}, {.range = all()}, add).ok());
  return text;
}

struct LoggedSite : Site {
  LoggedSite() : Site(low_limits()) {
    on_entry = [this](const std::string& command) { log.push_back(command); };
  }
  std::vector<std::string> log;
  std::vector<MirrorStep> sent;
};

using Counts = std::map<std::string, uint64_t>;

class RandomRun {
 public:
  RandomRun(uint64_t seed, Counts* counts)
      : random_(seed, {.more_keys = seed % 2 * 20, .value_bytes_end = seed % 3 == 0 ? 3000u : 3u}),
        counts_(*counts) {
    sites_[0].must(sample_rules(auth::Mode::kOff));
    write();
    sites_[1].follow(sites_[0]);
    sites_[2].follow(sites_[1]);
    sites_[3].follow(sites_[0], false, {"peer", "peer.example", {}, {"a"}, true});
  }

  void run() {
    for (int round = 0; round < 150; round++) {
      INFO("round " << round);
      for (uint64_t n = random_.below(random_.below(10) == 0 ? 40 : 4); n > 0; n--) write();
      const size_t i = random_.below(sites_.size());
      if (random_.below(10) == 0) sites_[i].reopen();
      if (random_.below(15) == 0)
        sites_[i].must(Compact{sites_[i].revision() - random_.below(2), 100, round % 2 == 0});
      if (i == primary_) continue;
      Site& source = sites_[1 - i % 2];
      mirror(source, sites_[i]);
      compare(source, sites_[i]);
      if (i > 1 || random_.below(8) != 0) continue;
      sites_[i].switch_from(source);
      primary_ = i;
      counts_["switches"]++;
    }
    for (LoggedSite& site : sites_) check_second_member(site);
  }

 private:
  void write() {
    Site& primary = sites_[primary_];
    const uint64_t dice = random_.below(30);
    if (dice == 0) {
      primary.run(NamespaceChange{random_.below(2) == 0 ? "a" : "k", random_.below(3) == 0,
                                  random_.below(8)});
    } else if (dice == 1) {
      auth::Change change = rules_change(primary.machine->rules_stamp(), auth::Mode::kOff,
                                         auth::User{"bob", kBob, 1, "", {1 + random_.below(9)}});
      if (random_.below(2) == 0) change.deletes = {"auth/user/bob"};
      primary.must(change);
    } else {
      primary.run_encoded(random_.next().encode());
    }
    if (keys_.contains({"", primary.revision()})) return;
    for (const char* prefix : {"", "a"})
      keys_[{prefix, primary.revision()}] = describe_keys(*primary.view(), prefix);
  }

  void mirror(Site& source, LoggedSite& standby) {
    const MirrorState state = standby.state();
    const Result<FeedPage> page = source.feed({state.position, 0, state.peer.prefixes});
    if (!page) {
      REQUIRE_MESSAGE(page.status().code() == Code::kCompacted, page.status().message());
      counts_["bases"]++;
      return send(standby, standby.install_step(base_of(source.store.data())));
    }
    std::vector<FeedRecord> records = decode_feed(page->records).value();
    if (records.empty()) return;
    FeedPosition end = state.position;
    for (size_t i = 0; i < records.size(); i++) {
      const auto* change = std::get_if<KeyChange>(&records[i]);
      if (i > 0 && (change == nullptr || change->revision > end.revision) &&
          random_.below(30) == 0) {
        records.resize(i);
        break;
      }
      advance_feed(records[i], &end);
      counts_[fmt::format("records of kind {}", records[i].index())]++;
      if (change == nullptr) continue;
      REQUIRE(is_selected(state.peer.prefixes, change->key));
      counts_["large values"] += change->large_bytes != 0 ? 1 : 0;
      counts_["leased keys"] += change->lease != 0 ? 1 : 0;
    }
    ApplyStep step = standby.apply_step(source, records);
    step.upload_bytes = random_.below(2) * random_.below(step.records.size());
    if (step.upload_bytes != 0)
      step.upload_id = standby.upload(step.records.substr(0, step.upload_bytes));
    step.records.erase(0, step.upload_bytes);
    send(standby, step);
    REQUIRE(standby.state().position == end);
  }

  void send(LoggedSite& standby, const MirrorStep& step) {
    standby.must(step);
    standby.sent.push_back(step);
    const MirrorStep& late = standby.sent[random_.below(standby.sent.size())];
    REQUIRE(standby.run(step).reason == Reason::kMirrorChanged);
    REQUIRE(standby.run(late).reason == Reason::kMirrorChanged);
  }

  void compare(Site& source, Site& standby) {
    const std::string prefix = standby.state().peer.own_rules ? "a" : "";
    REQUIRE((describe_keys(*standby.view(), prefix) == keys_.at({prefix, standby.revision()})));
    const auto old = keys_.lower_bound({prefix, standby.machine->compacted_revision()});
    REQUIRE((describe_keys(*standby.view(), prefix, old->first.second) == old->second));
    if (!prefix.empty() || !standby.state().position.includes(source.head())) return;
    REQUIRE(standby.equals(source));
    const uint64_t first =
        std::max(source.machine->oldest_watchable(), standby.machine->oldest_watchable());
    REQUIRE((describe_changes(standby, first) == describe_changes(source, first)));
    counts_["full comparisons"]++;
  }

  void check_second_member(LoggedSite& site) {
    Limits limits = low_limits();
    if (random_.below(2) == 0) limits.batch = {random_.below(100), 1 + random_.below(500)};
    Site member(limits);
    if (random_.below(3) != 0) member.store.head_bytes = random_.below(24);
    std::vector<LogEntry> group;
    std::vector<CommandResult> results;
    for (const std::string& command : site.log) {
      group.push_back({1, ++member.index, LogEntry::Kind::kCommand, command});
      if (member.index != site.index && random_.below(10) != 0) continue;
      REQUIRE(member.machine->apply(std::exchange(group, {}), &results).ok());
      if (random_.below(4) == 0) member.reopen();
    }
    REQUIRE((member.store.data().contents() == site.store.data().contents()));
  }

  Generator random_;
  Counts& counts_;
  std::array<LoggedSite, 4> sites_;
  size_t primary_ = 0;
  std::map<std::pair<std::string, uint64_t>, std::string> keys_;  // by prefix and revision
};

TEST_CASE("standbys equal their sources under random commands and steps") {
  Counts counts;
  for (uint64_t seed = 1; seed <= 40; seed++) {
    INFO("seed=" << seed);
    RandomRun(seed, &counts).run();
  }
  CHECK(counts.size() == 9);
  for (const auto& count : counts) CHECK_MESSAGE(count.second >= 40, count.first);
}

}  // namespace
}  // namespace kvstore::kv::test
