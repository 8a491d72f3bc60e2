// Goal: the catalog finds the right files for every moment, pruning keeps what it promises, and a
// change file is either read exactly as written or rejected.
// Method: catalogs are made from file names.  Files are written, damaged at every byte, and read.
#include <algorithm>
#include <random>

#include <doctest/doctest.h>

#include "backup/retention.hpp"
#include "backup/store.hpp"

namespace kvstore::backup::backup_test {
namespace {

const std::string kCluster = "0f3a2b1c-5d4e-4f60-8a7b-9c0d1e2f3a4b";
constexpr uint64_t kHour = 3'600'000, kDay = 24 * kHour;
constexpr uint64_t kMonday = 1'772'409'600'000;  // 2026-03-02

template <typename File>
StoredFile stored(const File& file) {
  return {kCluster + "/" + file.name(), 1};
}

TEST_CASE("an encrypted temporary file reads like a plain one, and stores no plaintext") {
  ScratchFile file = ScratchFile::create_encrypted().value();
  std::mt19937 random(1);
  std::string model;
  for (int round = 0; round < 200; ++round) {
    model.resize(model.size() - random() % (std::min<size_t>(model.size(), 50) + 1));
    if (model.size() != file.bytes()) REQUIRE(file.truncate(model.size()).ok());
    const std::string piece(1 + random() % (round % 50 == 0 ? 2 * kPieceBytes : 100), 'x');
    model += piece;
    REQUIRE(file.append(piece).ok());
    const size_t offset = random() % model.size();
    REQUIRE(file.matches(offset, Bytes(model).substr(offset)));
  }
  const auto check = [](Bytes piece) {
    CHECK(piece.find("xxxxxxxx") == Bytes::npos);
    return Status();
  };
  CHECK(tools::read_all(file.fd(), "file", check).ok());
}
StoredFile base(uint64_t revision, uint64_t time_ms) {
  return stored(BaseFile{revision, time_ms});
}
StoredFile changes(uint64_t first, uint64_t last, uint64_t time_ms) {
  return stored(ChangeFile{first, last, time_ms});
}
Catalog catalog_of(const std::vector<StoredFile>& files) {
  return classify(files).of(kCluster);
}

// Returns "BASE FIRST-LAST ...", or the error.
std::string text_of(const Result<Chain>& chain) {
  if (!chain) return chain.status().message();
  std::string out = std::to_string(chain->base.revision);
  for (const ChangeFile& file : chain->changes)
    out += " " + std::to_string(file.first) + "-" + std::to_string(file.last);
  return out;
}

Catalog pruned(std::vector<StoredFile> files, Bytes rules) {
  for (const StoredFile& gone : obsolete_files(catalog_of(files), *parse_retention(rules)))
    CHECK(std::erase_if(files, [&](const StoredFile& f) { return f.path == gone.path; }) == 1);
  return catalog_of(files);
}

std::vector<uint64_t> base_revisions(const Catalog& catalog) {
  std::vector<uint64_t> out;
  for (const BaseFile& file : catalog.bases) out.push_back(file.revision);
  return out;
}

TEST_CASE("only exact names belong to a backup") {
  const std::string good = "000000000007-20260302T000000.050Z.snapshot";
  CHECK(BaseFile{7, kMonday + 50}.name() == good);
  std::vector<StoredFile> files = {{good}, {"other/" + good}, {kCluster}};
  for (const char* name :
       {"", "-", "7-20260302T000000.050Z.snapshot", "000000000007-20260231T000000.050Z.snapshot",
        "000000000007-20260302T000000.050Z.snapshot.old", "000000000007-20260302T000000.",
        "000000000009-000000000008-20260302T000000.050Z.changes",
        "99999999999999999999-20260302T000000.050Z.snapshot", "notes.part"}) {
    files.push_back({kCluster + "/" + name});
  }
  CHECK(classify(files).foreign.size() == files.size());
  CHECK(classify(files).clusters.empty());
  const Catalog catalog = catalog_of({{kCluster + "/" + good + ".0a1b2c3d.part"}});
  CHECK(catalog.bases.empty());
  CHECK(catalog.parts.at(0).time_ms == kMonday + 50);
}

TEST_CASE("a chain crosses bases and overlaps, and ends at a gap") {
  const Catalog catalog =
      catalog_of({changes(41, 50, 500), base(10, 100), changes(5, 15, 150), changes(16, 20, 200),
                  changes(16, 25, 250), changes(22, 30, 300), base(27, 280), base(45, 450)});
  CHECK(text_of(catalog.chain_of(catalog.bases[0])) == "10 5-15 16-25 22-30");
  CHECK(text_of(catalog.newest_chain()) == "45 41-50");
  CHECK(catalog.periods().size() == 2);
  CHECK(text_of(catalog.chain_to_revision(10)) == "10");
  CHECK(text_of(catalog.chain_to_revision(25)) == "10 5-15 16-25");
  CHECK(text_of(catalog.chain_to_revision(28)) == "27 22-30");
  CHECK(text_of(catalog.chain_to_revision(42)) ==
        "the backup does not contain revision 42: the nearest is 1970-01-01T00:00:00.300Z "
        "(revision 30) or 1970-01-01T00:00:00.450Z (revision 45)");
  CHECK(text_of(catalog.chain_to_time(149)) == "10 5-15");
  CHECK(text_of(catalog.chain_to_time(150)) == "10 5-15 16-25");
  for (uint64_t n = 0; n < 600; ++n) {
    const auto has_time = [&](const Period& p) {
      return p.first_time_ms <= n && n <= p.last_time_ms;
    };
    const auto has_revision = [&](const Period& p) {
      return p.first_revision <= n && n <= p.last_revision;
    };
    CHECK(catalog.chain_to_time(n).ok() == std::ranges::any_of(catalog.periods(), has_time));
    CHECK(catalog.chain_to_revision(n).ok() ==
          std::ranges::any_of(catalog.periods(), has_revision));
  }
  CHECK(catalog_of({changes(1, 2, 3)}).newest_chain().status().code() == Code::kNotFound);
}

TEST_CASE("a moment between two bases of one revision can be restored") {
  const Catalog catalog = catalog_of({base(10, 100), base(10, 200)});
  CHECK(catalog.periods().at(0).last_time_ms == 200);
  CHECK(catalog.chain_to_time(150).value().base.time_ms == 100);
  CHECK(catalog.newest_chain().value().base.time_ms == 200);
}

TEST_CASE("each retention rule keeps its bases") {
  // Two bases a day until Friday, 2026-04-10.  The revision of a base is 100 + its number.
  std::vector<StoredFile> files;
  for (uint64_t n = 0; n < 80; ++n) files.push_back(base(100 + n, kMonday + n * 12 * kHour));
  using Revisions = std::vector<uint64_t>;
  CHECK(base_revisions(pruned(files, "last=2")) == Revisions{178, 179});
  CHECK(base_revisions(pruned(files, "hours=24")) == Revisions{177, 178, 179});
  CHECK(base_revisions(pruned(files, "hours=25")) == Revisions{176, 177, 178, 179});
  CHECK(base_revisions(pruned(files, "daily=3")) == Revisions{175, 177, 179});
  CHECK(base_revisions(pruned(files, "weekly=3")) == Revisions{155, 169, 179});
  CHECK(base_revisions(pruned(files, "monthly=9,last=2")) == Revisions{159, 178, 179});
  for (const char* text : {"", "last", "last=0", "last=1,", "days=1", "last=1000001", "5"})
    CHECK_FALSE(parse_retention(text).ok());
}

TEST_CASE("pruning keeps recent moments and the newest verified chain") {
  for (uint32_t seed = 0; seed < 100; ++seed) {
    CAPTURE(seed);
    std::mt19937 random(seed);
    std::vector<StoredFile> files = {base(1, kHour)};
    for (uint64_t first = 2, last = 0; first < 60; first = last + 1 - random() % 2) {
      last = first + 1 + random() % 4;
      if (random() % 12 != 0) files.push_back(changes(first, last, last * kHour));
      if (random() % 3 == 0) files.push_back(base(last - 1, (last - 1) * kHour));
    }
    const Catalog before = catalog_of(files);
    const Chain verified = before.chain_of(before.bases[random() % before.bases.size()]);
    const uint64_t from = verified.base.revision, until = verified.last_revision();
    files.push_back(stored(VerifiedFile{from, until, verified.base.time_ms}));
    files.push_back(stored(VerifiedFile{900, 901, 900}));  // its base is gone
    const Catalog after = pruned(files, "hours=10");
    CHECK(after.verified.size() == 1);
    CHECK(text_of(after.chain_of(verified.base)) == text_of(verified));
    CHECK(after.chain_to_revision(from).ok());
    for (uint64_t n = std::max<uint64_t>(before.bases.back().revision, 10) - 10; n < 70; ++n) {
      if (before.chain_to_revision(n))
        CHECK(text_of(after.chain_to_revision(n)) == text_of(before.chain_to_revision(n)));
    }
  }
}

TEST_CASE("pruning removes only old partial files") {
  const auto part = [](uint64_t time_ms) { return StoredFile{base(1, time_ms).path + ".1.part"}; };
  const Catalog after = pruned({base(5, kDay), part(kDay - kHour), part(kHour)}, "last=1");
  REQUIRE(after.parts.size() == 1);
  CHECK(after.parts[0].time_ms == kDay - kHour);
}

TEST_CASE("a file with only rules continues a base of its revision") {
  CHECK(ChangeFile{8, 7, kMonday}.name() == "000000000007-20260302T000000.000Z.rules");
  const Catalog catalog = pruned({base(3, 10), changes(4, 3, 20), changes(4, 7, 30), base(7, 40),
                                  changes(8, 9, 60), changes(8, 7, 50), changes(10, 9, 70)},
                                 "last=1");
  CHECK(catalog.changes.size() == 3);
  CHECK(text_of(catalog.newest_chain()) == "7 8-7 8-9 10-9");
  CHECK(catalog.periods().back().last_time_ms == 70);
}

TEST_CASE("rules begin after the last event that was dropped") {
  std::string records;
  for (uint64_t n = 1; n <= 4; n++)
    kv::append_feed_record(kv::SystemEvent{n, 100 * n, 0, {"ns/a"}, {"v"}}, &records);
  RuleChanges rules;
  REQUIRE(rules.add_events(records, /*bytes_max=*/15).ok());
  CHECK((rules.begin == 100 && rules.events.size() == 3));
  rules.drop_before(3);
  CHECK((rules.begin == 200 && rules.events.size() == 2));
  CHECK_FALSE(rules.add_events(records.substr(0, 5)).ok());
}

const std::vector<Change> kChanges = {
    {{.revision = 5, .origin = {50}, .key = "a", .version = 2, .value = "1"}, "ann"},
    {{.revision = 5,
      .origin = {50},
      .key = {"\0\xff", 2},
      .version = 1,
      .create_revision = 5,
      .lease = 7,
      .ttl_ms = 9}},
    {{.revision = 6, .origin = {40}, .key = "a"}, "bob"},
    {{.revision = 8, .origin = {.time_ms = 80, .expired = true}, .key = "b"}}};
const ChangeFile kFile{4, 9, 90};

std::string write_file(const std::vector<Change>& all, const seal::KeyPtr& key) {
  ChangeWriter writer(ScratchFile::create().value(), kCluster, kFile.first, key);
  for (const Change& change : all) REQUIRE(writer.add(change).ok());
  REQUIRE(writer.add_rules({}).ok());
  REQUIRE(writer.finish(kFile.last, kFile.time_ms).value().name() == kFile.name());
  std::string bytes;
  const auto append = [&](Bytes piece) {
    bytes += piece;
    return Status();
  };
  REQUIRE(tools::read_all(writer.file().fd(), "", append).ok());
  return bytes;
}

// A file that is accepted must contain exactly `expected`.
Status read_file(Bytes bytes, const seal::KeyPtr& key, const std::vector<Change>& expected,
                 size_t piece_bytes, const ChangeFile& name = kFile,
                 const std::string& cluster = kCluster) {
  ChangeReader reader(cluster, name, key);
  size_t count = 0, equal = 0;
  const auto compare = [&](const Change& change) {
    if (count < expected.size() && change == expected[count]) ++equal;
    ++count;
    return Status();
  };
  for (size_t at = 0; at < bytes.size(); at += piece_bytes) {
    if (Status s = reader.feed(bytes.substr(at, piece_bytes), compare); !s.ok()) return s;
  }
  Status status = reader.finish(compare);
  if (status.ok()) CHECK((count == expected.size() && equal == count));
  return status;
}

TEST_CASE("a change file is read in pieces of any size") {
  std::string large(3 * kPieceBytes, 'x');
  std::generate_n(large.begin(), kPieceBytes + 1,
                  [random = std::mt19937()]() mutable { return static_cast<char>(random()); });
  const std::vector<Change> one = {{{.revision = 9, .key = "large", .version = 1, .value = large}}};
  for (const seal::KeyPtr& key : {seal::KeyPtr(), seal::Key::random()}) {
    CHECK(read_file(write_file(kChanges, key), key, kChanges, 1).ok());
    CHECK(read_file(write_file({}, key), key, {}, 7).ok());
    CHECK(read_file(write_file(one, key), key, one, 1 << 20).ok());
  }
}

TEST_CASE("a change file may end anywhere near the end of a piece") {
  std::string noise(kPieceBytes, '\0');
  std::ranges::generate(
      noise, [random = std::mt19937()]() mutable { return static_cast<char>(random()); });
  for (size_t skipped = 0; skipped < 200; ++skipped) {
    const std::vector<Change> one = {
        {{.revision = 9, .key = "k", .version = 1, .value = Bytes(noise).substr(skipped)}}};
    CHECK(read_file(write_file(one, nullptr), nullptr, one, 1 << 20).ok());
  }
}

TEST_CASE("a damaged or truncated change file is never misread") {
  for (const seal::KeyPtr& key : {seal::KeyPtr(), seal::Key::random()}) {
    const std::string good = write_file(kChanges, key);
    size_t rejected = 0;
    for (size_t at = 0; at < good.size(); ++at) {
      std::string bad = good;
      bad[at] ^= 1;
      if (!read_file(bad, key, kChanges, 64).ok()) ++rejected;
      CHECK_FALSE(read_file(good.substr(0, at), key, kChanges, 64).ok());
    }
    CHECK(rejected + 4 > good.size());  // a few bits of a zlib stream have no effect
    CHECK_FALSE(read_file(good + "x", key, kChanges, 64).ok());
  }
}

TEST_CASE("a change file needs its name, its cluster and its key") {
  const seal::KeyPtr key = seal::Key::random();
  const std::string file = write_file(kChanges, key);
  const ChangeFile other_names[] = {{3, 9, 90}, {4, 7, 90}, {4, 10, 90}, {4, 9, 91}};
  for (const ChangeFile& name : other_names)
    CHECK(read_file(file, key, kChanges, 64, name).code() == Code::kCorrupt);
  CHECK(read_file(file, key, kChanges, 64, kFile, "1" + kCluster.substr(1)).message() ==
        "the file belongs to cluster " + kCluster);
  CHECK(read_file(file, nullptr, kChanges, 64).code() == Code::kInvalid);
  CHECK(read_file(file, seal::Key::random(), kChanges, 64).code() == Code::kInvalid);
  CHECK(read_file(write_file(kChanges, nullptr), key, kChanges, 64).code() == Code::kInvalid);
}

TEST_CASE("the name of a destination has no secret") {
  const auto name = [](const char* text) { return Destination::open(text).value()->name(); };
  CHECK(name("rclone::s3,secret_access_key=x,endpoint='http://h:1':b/p") == "rclone::s3:b/p");
  CHECK(name("rclone:remote:a,b") == "rclone:remote:a,b");
  CHECK(name("rclone:remote,pass='a'':b':c:d") == "rclone:remote:c:d");
  CHECK(name("rclone:remote,pass='a:b") == "rclone:remote");
  CHECK(name("./a:b") == "./a:b");
  for (const char* text : {"", "s3://bucket", "remote:path", "rclone:path"})
    CHECK_FALSE(Destination::open(text).ok());
}

}  // namespace
}  // namespace kvstore::backup::backup_test
