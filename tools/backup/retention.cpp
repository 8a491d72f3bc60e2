#include "backup/retention.hpp"

#include <algorithm>
#include <chrono>
#include <set>

#include <kvstore/sdk/text/ascii.hpp>

#include <fmt/format.h>

namespace kvstore::backup {
namespace {

constexpr uint64_t kHourMs = 3'600'000;
constexpr uint64_t kRuleMax = 1'000'000;

using KeepRule = std::pair<Bytes, uint64_t Retention::*>;
constexpr KeepRule kKeepRules[] = {{"last", &Retention::last},
                                   {"hours", &Retention::hours},
                                   {"daily", &Retention::daily},
                                   {"weekly", &Retention::weekly},
                                   {"monthly", &Retention::monthly}};

uint64_t day_of(uint64_t time_ms) {
  return time_ms / (24 * kHourMs);
}

// Weeks begin on Monday.  Day 0 was a Thursday.
uint64_t week_of(uint64_t time_ms) {
  return (day_of(time_ms) + 3) / 7;
}

uint64_t month_of(uint64_t time_ms) {
  using namespace std::chrono;
  const year_month_day date{sys_days(days(static_cast<days::rep>(day_of(time_ms))))};
  return static_cast<uint64_t>(int{date.year()}) * 12 + unsigned{date.month()};
}

void keep_newest_of(const std::vector<BaseFile>& bases, uint64_t (*period_of)(uint64_t),
                    uint64_t count, std::vector<bool>* kept) {
  std::set<uint64_t> seen;
  for (size_t i = bases.size(); i-- > 0 && seen.size() < count;) {
    if (seen.insert(period_of(bases[i].time_ms)).second) (*kept)[i] = true;
  }
}

// Returns the index of the oldest base that is kept with all later changes.
size_t first_continuous_base(const std::vector<BaseFile>& bases, const Retention& retention,
                             uint64_t newest_ms) {
  size_t first = bases.size() - std::min<size_t>(bases.size(), retention.last);
  while (first > 0 &&
         std::min(bases[first].time_ms, newest_ms) + retention.hours * kHourMs > newest_ms)
    --first;
  return first;
}

// Returns the newest marker whose base exists, or null.
const VerifiedFile* keep_verified_base(const Catalog& catalog, std::vector<bool>* kept) {
  for (auto marker = catalog.verified.rbegin(); marker != catalog.verified.rend(); ++marker) {
    for (size_t i = 0; i < catalog.bases.size(); ++i) {
      const BaseFile& base = catalog.bases[i];
      if (base.revision != marker->base_revision || base.time_ms != marker->base_time_ms) continue;
      (*kept)[i] = true;
      return &*marker;
    }
  }
  return nullptr;
}

}  // namespace

Result<Retention> parse_retention(Bytes text) {
  Retention out;
  std::set<Bytes> given;
  for (size_t begin = 0; begin <= text.size();) {
    const Bytes item = text.substr(begin, text.find(',', begin) - begin);
    begin += item.size() + 1;
    const size_t equals = item.find('=');
    const auto* rule =
        std::ranges::find(kKeepRules, sdk::trim(item.substr(0, equals)), &KeepRule::first);
    const auto count = sdk::parse_number<uint64_t>(sdk::trim(item.substr(equals + 1)));
    if (rule == std::end(kKeepRules) || !count || *count == 0 || *count > kRuleMax) {
      return invalid(fmt::format(
          "invalid rule '{}': use last=N, hours=N, daily=N, weekly=N or monthly=N with N in 1..{}",
          item, kRuleMax));
    }
    if (!given.insert(rule->first).second)
      return invalid(fmt::format("'{}' has two rules for {}: keep one", text, rule->first));
    out.*rule->second = *count;
  }
  return out;
}

std::string retention_text(const Retention& retention) {
  std::string text;
  for (const auto& [name, count] : kKeepRules) {
    if (retention.*count != 0)
      text += fmt::format("{}{}={}", text.empty() ? "" : ",", name, retention.*count);
  }
  return text;
}

Retention combine(Retention one, const Retention& other) {
  for (const auto& [name, count] : kKeepRules) one.*count = std::max(one.*count, other.*count);
  return one;
}

std::vector<StoredFile> obsolete_files(const Catalog& catalog, const Retention& retention,
                                       uint64_t now_ms) {
  const std::vector<BaseFile>& bases = catalog.bases;
  if (bases.empty()) return {};
  std::vector<bool> kept(bases.size());
  keep_newest_of(bases, day_of, retention.daily, &kept);
  keep_newest_of(bases, week_of, retention.weekly, &kept);
  keep_newest_of(bases, month_of, retention.monthly, &kept);
  const VerifiedFile* verified = keep_verified_base(catalog, &kept);
  // One wrong clock must not make all other files old.
  const uint64_t newest_ms = std::min(bases.back().time_ms, now_ms);
  const size_t first = first_continuous_base(bases, retention, newest_ms);

  std::vector<StoredFile> out;
  for (size_t i = 0; i < first; ++i) {
    if (!kept[i]) out.push_back({catalog.path_of(bases[i]), bases[i].bytes});
  }
  for (const ChangeFile& file : catalog.changes) {
    const bool is_verified = verified != nullptr && file.extends(verified->base_revision) &&
                             std::min(file.first, file.last) <= verified->last;
    if (!file.extends(bases[first].revision) && !is_verified)
      out.push_back({catalog.path_of(file), file.bytes});
  }
  for (const VerifiedFile& marker : catalog.verified) {
    if (&marker != verified) out.push_back({catalog.path_of(marker)});
  }
  size_t oldest = 0;
  while (oldest < first && !kept[oldest]) ++oldest;
  for (size_t i = 1; i < catalog.manifests.size(); ++i) {
    if (catalog.manifests[i].time_ms < bases[oldest].time_ms)
      out.push_back({catalog.path_of(catalog.manifests[i - 1])});
  }
  // If an agent is still writing such a file, it only has to repeat the attempt.
  for (const PartFile& part : catalog.parts) {
    if (part.time_ms + kHourMs < newest_ms) out.push_back({catalog.cluster + "/" + part.name});
  }
  return out;
}

Status remove_files(Destination& destination, const std::vector<StoredFile>& files) {
  std::vector<std::string> paths;
  for (const StoredFile& file : files) paths.push_back(file.path);
  return destination.remove(paths);
}

}  // namespace kvstore::backup
