#include "power_cut.hpp"

#include <algorithm>
#include <fstream>
#include <map>
#include <set>

#include "scripts.hpp"

namespace kvstore::check {
namespace {

using disk::Event;
using disk::Fate;
using disk::Outcome;

// ---- choosing outcomes

enum class Pattern {
  kNone,  // no unsynced change is on disk
  kAll,
  kOnlySizes,     // files have grown, but contain zeros
  kOnlyMetadata,  // names and truncations, but no write
  kOnlyNewest,    // the last change of each file
  kAllButOldest,  // of each file
  kNewestIsTorn,  // of each file
  kAllButOne,
  kOnlyOne,
  kRandom
};

// The changes that are not durable at a cut, by file.  kNoNode has the changes of names.
using PendingByFile = std::map<disk::NodeId, std::vector<size_t>>;

// Chooses the file first, because one that is never synced has most of the changes.
size_t pick_one(const PendingByFile& pending, Random& random) {
  const std::vector<size_t>& events =
      std::next(pending.begin(), static_cast<long>(random.below(pending.size())))->second;
  const size_t recent = random.chance(50) ? std::min<size_t>(events.size(), 4) : events.size();
  return events[events.size() - 1 - random.below(recent)];
}

Fate random_loss(Random& random) {
  constexpr Fate kLosses[] = {Fate::kDropped, Fate::kZeroed, Fate::kTornPages, Fate::kTornSectors};
  return kLosses[random.below(4)];
}

Outcome make_outcome(const disk::Trace& trace, const disk::Replay& replay, size_t cut,
                     Pattern pattern, Random& random) {
  Outcome outcome{cut, {}, random.below(UINT64_MAX)};
  PendingByFile pending;
  for (const size_t i : replay.pending(cut)) pending[trace.events[i].node].push_back(i);
  if (pending.empty()) return outcome;
  const size_t one = pick_one(pending, random);
  for (const auto& [node, events] : pending) {
    const uint64_t percent_lost = random.chance(30) ? 0 : random.below(101);
    for (const size_t i : events) {
      const bool is_write = trace.events[i].kind == Event::kWrite;
      Fate fate = Fate::kKept;
      if (pattern == Pattern::kNone) fate = Fate::kDropped;
      if (pattern == Pattern::kOnlySizes && is_write) fate = Fate::kZeroed;
      if (pattern == Pattern::kOnlyMetadata && is_write) fate = Fate::kDropped;
      if (pattern == Pattern::kOnlyNewest && is_write && i != events.back()) fate = Fate::kDropped;
      if (pattern == Pattern::kAllButOldest && is_write && i == events[0]) fate = Fate::kDropped;
      if (pattern == Pattern::kNewestIsTorn && is_write && i == events.back())
        fate = Fate::kTornSectors;
      if (pattern == Pattern::kAllButOne && i == one) fate = random_loss(random);
      if (pattern == Pattern::kOnlyOne && i != one) fate = Fate::kDropped;
      if (pattern == Pattern::kRandom && random.chance(percent_lost)) fate = random_loss(random);
      if (fate != Fate::kKept) outcome.lost[i] = fate;
    }
  }
  return outcome;
}

struct Candidate {
  size_t cut;
  Pattern pattern;
};

void shuffle(std::vector<Candidate>* list, Random& random) {
  for (size_t n = list->size(); n > 1; --n) std::swap((*list)[n - 1], (*list)[random.below(n)]);
}

// Most changes are pending just before a sync.  The images of that cut include those of all cuts
// since the previous sync, so only kAll, a killed process, is tried at the other cuts.
std::vector<Candidate> list_candidates(const Recording& recording, const Search& search,
                                       Random& random) {
  const std::vector<Event>& events = recording.trace.events;
  std::vector<Candidate> promises, kills, others;
  for (size_t cut = recording.first_cut; cut <= events.size(); ++cut) {
    if (cut == recording.first_cut ||
        recording.at(cut).progress.synced > recording.at(cut - 1).progress.synced) {
      promises.push_back({cut, Pattern::kNone});
    }
    if (cut < events.size() && events[cut].kind != Event::kSync) {
      if (events[cut].kind != Event::kMark) kills.push_back({cut, Pattern::kAll});
      continue;
    }
    others.insert(others.end(), {{cut, Pattern::kNone}, {cut, Pattern::kAll}});
    if (!search.reorders) continue;
    for (const Pattern pattern : {Pattern::kOnlySizes, Pattern::kOnlyMetadata, Pattern::kOnlyNewest,
                                  Pattern::kAllButOldest, Pattern::kNewestIsTorn}) {
      others.push_back({cut, pattern});
    }
    // A short run has few cuts, and can try more at each.
    const size_t repeats = 2 + 4 * search.images_max / (events.size() - recording.first_cut + 8);
    for (const Pattern pattern : {Pattern::kAllButOne, Pattern::kOnlyOne, Pattern::kRandom}) {
      others.insert(others.end(), repeats, {cut, pattern});
    }
  }
  for (auto* list : {&promises, &kills}) shuffle(list, random);
  promises.resize(std::min(promises.size(), 3 + search.images_max / (search.reorders ? 8 : 2)));
  kills.resize(std::min(kills.size(), others.size() / 4));
  others.insert(others.end(), kills.begin(), kills.end());
  shuffle(&others, random);
  promises.insert(promises.end(), others.begin(), others.end());
  return promises;
}

// ---- reports

std::string loss_text(const Event& event, Fate fate) {
  constexpr const char* kFates[] = {"kept", "lost", "only the size", "some pages", "some sectors"};
  return std::string(kFates[static_cast<int>(fate)]) + ": " + event.text;
}

// Lists the unsynced changes: for each file, the first that was lost and the last few.
std::string list_pending(const disk::Trace& trace, const std::vector<size_t>& pending,
                         const disk::Image& image) {
  constexpr size_t kLinesPerFile = 5;
  std::map<disk::NodeId, size_t> left;
  for (const size_t i : pending) ++left[trace.events[i].node];
  std::set<disk::NodeId> has_loss;
  std::string text;
  size_t omitted = 0;
  for (const size_t i : pending) {
    const Event& event = trace.events[i];
    const auto lost = image.lost.find(i);
    const bool is_first_loss = lost != image.lost.end() && has_loss.insert(event.node).second;
    if (left[event.node]-- > kLinesPerFile && !is_first_loss) {
      ++omitted;
      continue;
    }
    text += "\n    #" + show(i) + " " +
            loss_text(event, lost == image.lost.end() ? Fate::kKept : lost->second);
  }
  if (omitted > 0) text += "\n    and " + show(omitted) + " more";
  return pending.empty() ? " none" : text;
}

std::string describe(const Recording& recording, const disk::Replay& replay, const Outcome& outcome,
                     const disk::Image& image) {
  const std::vector<Event>& events = recording.trace.events;
  const Milestone& milestone = recording.at(outcome.cut);
  std::string text = std::string(image.lost.empty() ? "kill" : "power cut") + " before event #" +
                     show(outcome.cut);
  text += " of " + recording.name + ".trace";
  if (outcome.cut < events.size()) text += " (" + events[outcome.cut].text + ")";
  text += "\n  last call that had returned: " + milestone.returned;
  if (!milestone.running.empty()) text += "\n  call in progress: " + milestone.running;
  text += "\n  changes that were not synced:" +
          list_pending(recording.trace, replay.pending(outcome.cut), image);
  size_t sync = outcome.cut - 1;
  while (sync > 0 && events[sync].kind != Event::kSync) --sync;
  if (events[sync].kind == Event::kSync && events[sync].text != disk::kStartText) {
    text += "\n  last sync: #" + show(sync) + " " + events[sync].text;
  } else {
    text += "\n  last sync: none was seen. Syncs by raw system calls or io_uring cannot be checked";
  }
  return text;
}

}  // namespace

const Milestone& Recording::at(size_t cut) const {
  const auto after = std::upper_bound(milestones.begin(), milestones.end(), cut,
                                      [](size_t n, const Milestone& m) { return n < m.cut; });
  return after == milestones.begin() ? *after : *(after - 1);
}

std::vector<Outcome> choose_outcomes(const Recording& recording, const Search& search,
                                     uint64_t seed) {
  const disk::Replay replay(recording.trace, search.rules);
  Random random(seed);
  std::vector<Outcome> outcomes;
  std::set<std::pair<uint64_t, size_t>> seen;
  for (const auto& [cut, pattern] : list_candidates(recording, search, random)) {
    if (outcomes.size() == search.images_max) break;
    Outcome outcome = make_outcome(recording.trace, replay, cut, pattern, random);
    if (seen.emplace(replay.image(outcome).hash(), recording.at(cut).progress.synced).second) {
      outcomes.push_back(std::move(outcome));
    }
  }
  // The earliest failure is the easiest to understand.
  std::stable_sort(outcomes.begin(), outcomes.end(),
                   [](const Outcome& a, const Outcome& b) { return a.cut < b.cut; });
  return outcomes;
}

void Recording::save(const Context& c) const {
  std::ofstream out(c.sub(name + ".trace"));
  for (size_t i = 0; i < trace.events.size(); ++i)
    out << '#' << i << ' ' << trace.events[i].text << '\n';
}

void after_crash(const Context& c, const Recording& recording, const disk::Replay& replay,
                 const Outcome& outcome, const std::function<void(const disk::Image&)>& work) {
  const disk::Image image = replay.image(outcome);
  const std::string copy = recording.name + ".image";
  image.write(c.sub(copy));
  const std::string crash = "after a simulated " + describe(recording, replay, outcome, image) +
                            "\n  --keep-dirs keeps the trace, and the unopened files in " + copy;
  const std::string outer = c.set_phase(crash);
  try {
    work(image);
  } catch (const Failure& failure) {
    throw Failure(failure.what() + ("\n" + crash));
  }
  c.set_phase(outer);
}

void test_power_cuts(const Context& c, const Recording& recording, const Search& search,
                     const Verify& verify) {
  const interpose::FastSyncs fast;
  const disk::Replay replay(recording.trace, search.rules);
  for (const Outcome& outcome : choose_outcomes(recording, search, c.seed)) {
    after_crash(c, recording, replay, outcome, [&](const disk::Image& image) {
      image.write(c.sub("recovered"));
      verify(c.sub("recovered"), recording.at(outcome.cut).progress);
    });
  }
}

}  // namespace kvstore::check
