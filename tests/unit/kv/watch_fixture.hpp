// A watch hub that is stepped by hand, and a listener that records what it delivers.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "kv/watch/watch_hub.hpp"
#include "kv_testing.hpp"

namespace kvstore::kv::test::watch_test {

struct Seen {
  uint64_t revision = 0;
  bool put = false;
  std::string key, value;
  uint64_t mod_revision = 0;
  bool operator==(const Seen&) const = default;
};

inline Seen seen_of(const ChangeView& c) {
  return {c.revision, c.kind == ChangeView::Kind::kPut, std::string(c.now.key),
          std::string(c.now.value), c.now.mod_revision};
}

// Records events as text: "2+a=x,2-b|" is a batch, '*' marks more of the revision, "(3)" progress.
struct Listener final : WatchListener {
  std::string text;
  std::vector<Seen> all;
  uint64_t upto = 0;
  uint64_t batches = 0;
  Status ended;
  uint64_t end_revision = 0;
  bool has_ended = false;
  bool wrong = false;

  void on_changes(std::span<const ChangeView> changes, uint64_t revision) override {
    wrong = wrong || changes.empty() || has_ended || revision < upto;
    for (const ChangeView& c : changes) {
      text += std::to_string(c.revision) + (c.kind == ChangeView::Kind::kPut ? "+" : "-");
      text += c.now.key;
      if (c.kind == ChangeView::Kind::kPut) text += "=" + std::string(c.now.value).substr(0, 8);
      if (c.prev != nullptr) text += "(" + std::string(c.prev->value).substr(0, 8) + ")";
      text += c.more_of_revision ? "*" : ",";
      all.push_back(seen_of(c));
    }
    text += "|";
    const ChangeView& last = changes.back();
    const uint64_t least = last.revision - (last.more_of_revision ? 1 : 0);
    wrong = wrong || revision < least || (last.more_of_revision && revision != least);
    upto = revision;
    batches++;
  }
  void on_progress(uint64_t revision) override {
    wrong = wrong || has_ended || revision < upto;
    text += "(" + std::to_string(revision) + ")";
    upto = revision;
  }
  void on_end(const Status& why, uint64_t revision) override {
    wrong = wrong || has_ended;
    if (why.code() != Code::kCompacted) {
      wrong = wrong || revision < upto;
      upto = revision;
    }
    has_ended = true;
    ended = why;
    end_revision = revision;
    text += "end " + std::string(code_name(why.code())) + " " + std::to_string(revision);
  }
  std::string take() { return std::exchange(text, {}); }
};

struct Fixture {
  Machine m;
  WatchLimits limits;
  std::unique_ptr<WatchHub> hub;

  WatchHub& start() {
    hub = std::make_unique<WatchHub>(&m.store, limits);
    return *hub;
  }
  Watcher* open(const Range& range, uint64_t from, Listener* listener, uint64_t credit = 1000,
                bool prev = false, bool progress = false) {
    return hub->open({range, from, prev, progress, false, credit}, listener);
  }
  void run() {
    for (int i = 0; i < 100'000; i++) {
      Result<bool> more = hub->step(m.machine->revision());
      REQUIRE_MESSAGE(more.ok(), more.status().to_string());
      if (!*more) return;
    }
    FAIL("the hub does not come to rest");
  }
  void compact(uint64_t revision) { m.apply(Compact{revision, kCompactChangesMax}); }
};

}  // namespace kvstore::kv::test::watch_test
