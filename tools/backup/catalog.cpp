#include "backup/catalog.hpp"

#include <algorithm>
#include <cctype>
#include <ctime>
#include <map>
#include <tuple>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/keyspace_name.hpp>

#include <fmt/format.h>

#include "base/utc.hpp"

namespace kvstore::backup {
namespace {

constexpr const char* kNameTime = "%Y%m%dT%H%M%S";

// The fields of "REVISION[-REVISION]-TIME...".  Those of a malformed name are arbitrary.
struct NameFields {
  uint64_t first = 0, second = 0, time_ms = 0;
};

NameFields parse_fields(Bytes name) {
  const auto number = [](Bytes text) { return sdk::parse_number<uint64_t>(text).value_or(0); };
  const size_t dash = name.find('-'), last_dash = name.rfind('-');
  NameFields fields{number(name.substr(0, dash)),
                    number(name.substr(dash + 1, last_dash - dash - 1))};
  const std::string time(name.substr(last_dash + 1));
  std::tm utc{};
  const char* rest = ::strptime(time.c_str(), kNameTime, &utc);
  if (rest != nullptr && *rest == '.') {
    fields.time_ms =
        static_cast<uint64_t>(::timegm(&utc)) * 1000 + number(Bytes(rest).substr(1, 3));
  }
  return fields;
}

// A name is accepted only if formatting its fields gives the same name.
bool add_file(Bytes name, uint64_t bytes, Catalog* catalog) {
  const NameFields fields = parse_fields(name);
  const auto add = [&](const auto& file, auto* files) {
    const std::string own = file.name();
    if (name == own) {
      files->push_back(file);
    } else if (name.starts_with(own + ".") && name.ends_with(kPartSuffix)) {
      catalog->parts.push_back({std::string(name), fields.time_ms});
    } else {
      return false;
    }
    return true;
  };
  const OwnerFile owner{std::string(name.substr(0, name.rfind(".owner")))};
  if (is_backup_name(owner.owner) && add(owner, &catalog->owners)) return true;
  const KeyspaceFile marker{std::string(name.substr(0, name.find('.')))};
  std::vector<KeyspaceFile> markers;
  if (sdk::is_keyspace_name(marker.keyspace) && add(marker, &markers)) {
    if (!markers.empty()) catalog->keyspace = marker.keyspace;
    return true;
  }
  const auto [first, second, time_ms] = fields;
  return add(BaseFile{first, time_ms, bytes}, &catalog->bases) ||
         add(ManifestFile{first, time_ms}, &catalog->manifests) ||
         add(ChangeFile{first + 1, first, time_ms, bytes}, &catalog->changes) ||
         (first <= second && (add(ChangeFile{first, second, time_ms, bytes}, &catalog->changes) ||
                              add(VerifiedFile{first, second, time_ms}, &catalog->verified)));
}

void sort_files(Catalog* catalog) {
  std::ranges::sort(catalog->manifests, {},
                    [](const ManifestFile& f) { return std::tuple(f.number, f.time_ms); });
  std::ranges::sort(catalog->bases, {},
                    [](const BaseFile& f) { return std::tuple(f.revision, f.time_ms); });
  std::ranges::sort(catalog->changes, {}, [](const ChangeFile& f) {
    return std::tuple(f.first, !f.has_only_rules(), ~f.last, f.time_ms);
  });
  std::ranges::sort(catalog->verified, {}, [](const VerifiedFile& f) {
    return std::tuple(f.base_revision, f.base_time_ms, f.last);
  });
}

Status no_base(const Catalog& catalog) {
  return {Code::kNotFound, fmt::format("there is no base snapshot of cluster {}: wait until "
                                       "'backup run' has written one",
                                       catalog.cluster)};
}

// `is_after` is true for the periods that begin after the wanted state.
Status not_restorable(const Catalog& catalog, const std::string& wanted,
                      FunctionRef<bool(const Period&)> is_after) {
  const std::vector<Period> periods = catalog.periods();
  if (periods.empty()) return no_base(catalog);
  const auto next = std::ranges::find_if(periods, is_after);
  std::string nearest;
  if (next != periods.begin()) {
    const Period& before = *std::prev(next);
    nearest = fmt::format("{} (revision {})", time_text(before.last_time_ms), before.last_revision);
  }
  if (next != periods.end()) {
    nearest += fmt::format("{}{} (revision {})", nearest.empty() ? "" : " or ",
                           time_text(next->first_time_ms), next->first_revision);
  }
  return {Code::kNotFound,
          fmt::format("the backup does not contain {}: the nearest is {}", wanted, nearest)};
}

// Removes the files after the first one for which `is_enough` is true.
void cut_chain(Chain* chain, FunctionRef<bool(const ChangeFile&)> is_enough) {
  const auto last = std::ranges::find_if(chain->changes, is_enough);
  if (last != chain->changes.end()) chain->changes.erase(std::next(last), chain->changes.end());
}

// Keeps the files up to the first that certainly ends after the time.  The next file may begin in
// the millisecond in which one ends, and a later file may show that a clock was ahead.
void cut_at_time(Chain* chain, uint64_t time_ms) {
  uint64_t before_ms = chain->base.time_ms, late_ms = 0;
  size_t count = chain->changes.size();
  for (size_t i = 0; i < chain->changes.size(); ++i) {
    const uint64_t file_ms = chain->changes[i].time_ms;
    if (late_ms != 0 && (!precedes(file_ms, late_ms) || precedes(file_ms, before_ms))) continue;
    late_ms = file_ms > time_ms ? file_ms : 0;
    count = late_ms != 0 ? i + 1 : chain->changes.size();
    if (late_ms == 0) before_ms = std::max(before_ms, file_ms);
  }
  chain->changes.resize(count);
}

// A base has the time of one node, whose clock may be behind those of the files that lead to it.
bool is_later_than_it_says(const std::vector<ChangeFile>& changes, const BaseFile& base,
                           uint64_t time_ms) {
  const auto next = std::ranges::find_if(
      changes, [&](const ChangeFile& file) { return file.extends(base.revision); });
  uint64_t first =
      next != changes.end() ? std::min(next->first, base.revision + 1) : base.revision + 1;
  for (auto file = std::reverse_iterator(next); file != changes.rend() && file->last + 1 >= first;
       ++file) {
    if (precedes(time_ms, file->time_ms)) return true;
    first = file->first;
  }
  return false;
}

}  // namespace

std::string time_text(uint64_t ms) {
  return format_utc_ms(ms);
}

bool is_cluster_id(Bytes text) {
  return text.size() == 36 && std::ranges::count(text, '-') == 4 &&
         text.find_first_not_of("0123456789abcdef-") == Bytes::npos;
}

bool is_backup_name(Bytes text) {
  const auto is_allowed = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.';
  };
  return !text.empty() && text.size() <= 64 && std::ranges::all_of(text, is_allowed);
}

std::string BaseFile::name() const {
  return fmt::format("{:012}-{}.snapshot", revision, format_utc_ms(time_ms, kNameTime));
}

std::string ChangeFile::name() const {
  if (has_only_rules())
    return fmt::format("{:012}-{}.rules", last, format_utc_ms(time_ms, kNameTime));
  return fmt::format("{:012}-{:012}-{}.changes", first, last, format_utc_ms(time_ms, kNameTime));
}

std::string VerifiedFile::name() const {
  return fmt::format("{:012}-{:012}-{}.verified", base_revision, last,
                     format_utc_ms(base_time_ms, kNameTime));
}

std::string ManifestFile::name() const {
  return fmt::format("{:012}-{}.manifest", number, format_utc_ms(time_ms, kNameTime));
}

uint64_t Chain::last_revision() const {
  return changes.empty() ? base.revision : changes.back().last;
}

uint64_t Chain::last_time_ms() const {
  return changes.empty() ? base.time_ms : std::max(base.time_ms, changes.back().time_ms);
}

Chain Catalog::chain_of(const BaseFile& base) const {
  Chain chain{base, {}};
  for (const ChangeFile& file : changes) {
    if (!file.extends(chain.last_revision()) || file.bytes == 0) continue;
    if (file.first > chain.last_revision() + 1) break;
    chain.changes.push_back(file);
  }
  return chain;
}

std::vector<Period> Catalog::periods() const {
  std::vector<Period> out;
  for (const BaseFile& base : bases) {
    if (base.bytes == 0) continue;
    if (!out.empty() && base.revision <= out.back().last_revision) {
      out.back().last_time_ms = std::max(out.back().last_time_ms, base.time_ms);
      continue;
    }
    const Chain chain = chain_of(base);
    out.push_back({base.revision, chain.last_revision(), base.time_ms, chain.last_time_ms()});
  }
  return out;
}

Result<Chain> Catalog::newest_chain() const {
  if (bases.empty()) return no_base(*this);
  return chain_of(bases.back());
}

Result<Chain> Catalog::chain_to_revision(uint64_t revision) const {
  const auto base = std::find_if(bases.rbegin(), bases.rend(),
                                 [&](const BaseFile& file) { return file.revision <= revision; });
  if (base != bases.rend()) {
    if (base->revision == revision) return Chain{*base, {}};
    Chain chain = chain_of(*base);
    cut_chain(&chain, [&](const ChangeFile& file) { return file.last >= revision; });
    if (chain.last_revision() >= revision) return chain;
  }
  return not_restorable(*this, fmt::format("revision {}", revision),
                        [&](const Period& period) { return period.first_revision > revision; });
}

Result<Chain> Catalog::chain_to_time(uint64_t time_ms) const {
  const auto base = std::find_if(bases.rbegin(), bases.rend(), [&](const BaseFile& file) {
    return file.time_ms <= time_ms && !is_later_than_it_says(changes, file, time_ms);
  });
  if (base != bases.rend()) {
    Chain chain = chain_of(*base);
    cut_at_time(&chain, time_ms);
    // A later base proves that nothing changed between the end of the chain and that base.
    const bool is_continued =
        base != bases.rbegin() && std::prev(base)->revision <= chain.last_revision();
    if (chain.last_time_ms() >= time_ms || is_continued) return chain;
  }
  return not_restorable(*this, time_text(time_ms),
                        [&](const Period& period) { return period.first_time_ms > time_ms; });
}

Catalog Contents::of(const std::string& cluster) const {
  const auto found = std::ranges::find(clusters, cluster, &Catalog::cluster);
  return found != clusters.end() ? *found : Catalog{cluster, {}, {}, {}, {}};
}

Contents classify(const std::vector<StoredFile>& files) {
  Contents contents;
  std::map<std::string, Catalog> catalogs;
  for (const auto& [path, bytes] : files) {
    const size_t slash = path.find('/');
    const std::string folder = path.substr(0, slash);
    if (is_cluster_id(folder) &&
        add_file(Bytes(path).substr(slash + 1), bytes, &catalogs[folder])) {
      catalogs[folder].cluster = folder;
    } else {
      contents.foreign.push_back(path);
    }
  }
  for (auto& [id, catalog] : catalogs) {
    sort_files(&catalog);
    if (!catalog.cluster.empty()) contents.clusters.push_back(std::move(catalog));
  }
  std::ranges::sort(contents.foreign);
  return contents;
}

}  // namespace kvstore::backup
