// Goal: lineages stay within their bounds, and members of older versions compute the same state.
// Method: steps on state machines.  tests/sim/mirror/lineage.cpp checks the decisions.
#include <nlohmann/json.hpp>

#include "kv/commands/validate.hpp"
#include "kv/mirror/document.hpp"
#include "unit/mirror/site.hpp"

namespace kvstore::kv::test {
namespace {

Command with_inputs(const MirrorStep& step) {
  MirrorCommand command = command_of(step);
  command.step = encode_mirror_step(step, {"self", UINT64_MAX});
  return command;
}

Command promotion_above(const Site& site, uint64_t revision) {
  return with_inputs(PromoteStep{site.version(), Promotion::kFailover, {}, revision});
}

TEST_CASE("a full lineage drops its oldest timeline, and older clients can read the status") {
  Site site;
  for (size_t i = 0; i < kTimelinesMax + 5; i++) site.must(promotion_above(site, 1));
  Lineage lineage = site.state().lineage;
  REQUIRE(lineage.size() == kTimelinesMax);
  CHECK(lineage.back().revision == site.revision());

  const MirrorPeer peer{"peer", "address", Strings(kMirrorChainMax, "u"),
                        Strings(kMirrorPrefixesMax, "p"), true};
  site.must(with_inputs(FollowStep{site.version(), peer, 0, {kBumpRevisionMax}, true, lineage}));
  MirrorStatus read;
  const std::string text = document_text<nlohmann::json>(*read_mirror_status(*site.view(), 0));
  REQUIRE(parse_document<nlohmann::json>(text, UnknownFields::kRefuse, &read).ok());
  CHECK((read.lineage == lineage && read.peer_lineage == lineage));

  lineage.push_back({"more"});
  CHECK(site.refusal(with_inputs(DemoteStep{site.version(), peer, 9, lineage})).code ==
        Code::kInvalid);
}

TEST_CASE("a failover stays below the highest revision") {
  Site site;
  site.refusal(promotion_above(site, kBumpRevisionMax));
  site.must(promotion_above(site, kBumpRevisionMax - 3 * kRevisionGap));
  CHECK(site.revision() <= kBumpRevisionMax);
}

TEST_CASE("a step without a lineage has the old encodings, and invalidates the stored one") {
  Site site;
  site.must(promotion_above(site, 1));
  const DemoteStep step{site.version(), some_peer(), site.state().epoch};
  CHECK_FALSE(fields_to_json<nlohmann::json>(step).contains("lineage"));
  CHECK_FALSE(needs_inputs(step, kLineageLevel - 1));

  const auto record = [&] { return site.store.data().tables[kTableSystem].at("lineage"); };
  const std::string before = record();
  site.must(step);
  CHECK(record() == before);
  CHECK(site.state().lineage.empty());
  site.reopen();
  CHECK(site.state().lineage.empty());
}

TEST_CASE_FIXTURE(Pair, "a standby refuses a lineage that lacks its revisions") {
  const auto forked_at = [&](uint64_t revision) {
    const Lineage lineage{{"peer"}, {"other", 1, 1, Timeline::Cause::kFailover, revision, 99}};
    return with_inputs(FollowStep{b.version(), some_peer(), 1, {99}, false, lineage});
  };
  CHECK(b.refusal(forked_at(1)).reason == Reason::kMirrorDiverged);
  b.must(forked_at(2));
}

}  // namespace
}  // namespace kvstore::kv::test
