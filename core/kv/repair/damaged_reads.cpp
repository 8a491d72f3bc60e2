#include "kv/repair/damaged_reads.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace kvstore::kv {
namespace {

// A search for a readable place varies this many bytes of a key.
constexpr size_t kProbedBytesMax = 64;

bool is_empty(const ScanOptions& range) {
  return !range.upper.empty() && range.upper <= range.lower;
}

class DamagedScan {
 public:
  DamagedScan(View& view, ScanOptions range, FunctionRef<Status(Bytes, Bytes)> sink,
              FunctionRef<Status(Gap)> on_gap)
      : view_(view), rest_(std::move(range)), sink_(sink), on_gap_(on_gap) {}

  Status run() {
    const Status whole = scan_up_to_damage(view_, &rest_, [this](Bytes key, Bytes value) {
      return (failure_ = sink_(key, value)).ok();
    });
    if (!failure_.ok() || !is_damage(whole)) return failure_.ok() ? whole : failure_;
    // From here on, the keys are listed and read one by one, which needs fewer intact blocks.
    for (bool has_more = true; has_more && failure_.ok();) has_more = !list_keys() && skip_gap();
    report_hidden();
    return failure_;
  }

 private:
  // Returns true at the end of the range.
  bool list_keys() {
    ScanOptions keys = rest_;
    keys.keys_only = true;
    const Status listed = scan_up_to_damage(view_, &keys, [this](Bytes key, Bytes) {
      check_up_to(key);
      read(key);
      rest_.lower = key_after(key);
      return failure_.ok();
    });
    if (listed.ok()) check_up_to(rest_.upper);
    note(listed);
    return listed.ok();
  }

  // The list of keys may have skipped a damaged block, which an ordinary scan then meets.
  void check_up_to(Bytes upper) {
    ScanOptions between = rest_;
    between.upper = upper;
    if (is_empty(between) || probe(between)) return report_hidden();
    if (!hidden_) hidden_ = Gap{between.lower, {}};
    hidden_->upper = upper;
  }

  void report_hidden() {
    if (hidden_ && failure_.ok()) failure_ = on_gap_(*std::exchange(hidden_, std::nullopt));
  }

  void read(Bytes key) {
    if (!failure_.ok()) return;
    const Status found = view_.get(rest_.table, key, [&](Bytes v) { failure_ = sink_(key, v); });
    if (is_damage(found) || found.code() == Code::kNotFound) {
      failure_ = on_gap_({std::string(key), key_after(key), /*is_key=*/true});
    } else {
      note(found);
    }
  }

  // Moves behind a place where not even the keys can be listed.  Returns false if none is left.
  bool skip_gap() {
    report_hidden();
    const std::optional<std::string> resume = find_readable();
    ScanOptions skipped = rest_;
    if (resume) skipped.upper = *resume;
    skipped.keys_only = skipped.reverse = true;
    const Status back = scan_up_to_damage(view_, &skipped, [this](Bytes key, Bytes) {
      read(key);
      return failure_.ok();
    });
    note(back);
    if (is_damage(back) && failure_.ok()) failure_ = on_gap_({skipped.lower, skipped.upper});
    if (resume) rest_.lower = *resume;
    return resume.has_value();
  }

  // Tries ever larger keys: first by raising the last byte of the position, then earlier ones.
  std::optional<std::string> find_readable() {
    ScanOptions next = rest_;
    next.keys_only = true;
    std::string& key = next.lower;
    key.resize(std::clamp<size_t>(key.size(), 1, kProbedBytesMax));
    for (; !key.empty() && failure_.ok(); key.pop_back()) {
      while (key.back() != '\xff') {
        key.back() = static_cast<char>(static_cast<unsigned char>(key.back()) + 1);
        if (is_empty(next)) return std::nullopt;
        if (probe(next)) return key;
      }
    }
    return std::nullopt;
  }

  // Returns true if a scan of the range can begin.
  bool probe(ScanOptions range) {
    range.expected_pairs = 1;
    const Status status = view_.scan(range, [](Bytes, Bytes) { return false; });
    note(status);
    return status.ok();
  }

  void note(const Status& status) {
    if (failure_.ok() && !is_damage(status)) failure_ = status;
  }

  View& view_;
  ScanOptions rest_;
  const FunctionRef<Status(Bytes, Bytes)> sink_;
  const FunctionRef<Status(Gap)> on_gap_;
  std::optional<Gap> hidden_;  // grows while adjacent places fail
  Status failure_;             // any error but damage
};

}  // namespace

Status scan_up_to_damage(View& view, ScanOptions* range, const ScanSink& sink) {
  bool is_stopped = false, is_single = false, has_advanced = false;
  const auto take = [&](Bytes key, Bytes value) {
    has_advanced = true;
    is_stopped = !sink(key, value);
    (range->reverse ? range->upper : range->lower) = key;
    if (!range->reverse) range->lower.push_back('\0');
    is_stopped = is_stopped || (range->reverse && key.empty());  // it would mean "no bound"
    return !is_stopped && !is_single;
  };
  if (Status s = view.scan(ScanOptions(*range), take); !is_damage(s)) return s;
  // These reads also confirm the damage.
  for (is_single = true; !is_stopped && !is_empty(*range);) {
    ScanOptions one = *range;
    one.expected_pairs = 1;
    has_advanced = false;
    Status status = view.scan(one, take);
    if (!status.ok() || !has_advanced) return status;
  }
  return Status();
}

Status scan_around_damage(View& view, const ScanOptions& range,
                          FunctionRef<Status(Bytes key, Bytes value)> sink,
                          FunctionRef<Status(Gap)> on_gap) {
  return DamagedScan(view, range, sink, on_gap).run();
}

}  // namespace kvstore::kv
