// Goal: a moment is chosen as documented even if clocks go backwards, and the keys at a moment do
// not depend on the memory limit. Method: small backups are written to a directory and read back.
#include <filesystem>

#include <doctest/doctest.h>

#include "restore/keys.hpp"
#include "restore/wrong_clock.hpp"
#include "unit/kv/kv_testing.hpp"
#include "wire/handshake.hpp"

namespace kvstore::restore::restore_test {
namespace {

using Values = std::map<std::string, std::string>;

// A base at revision 1 and time 1000 with the keys a to d, and one change file up to time 9000.
struct Backup {
  explicit Backup(const std::vector<backup::Change>& changes, uint32_t level = kv::kMirrorLevel) {
    REQUIRE(::mkdtemp(dir.data()) != nullptr);
    destination = backup::Destination::open(dir).value();
    wire::SnapshotFileHeader header;
    header.cluster = {1};
    header.node = header.revision = 1;
    header.created_ms = 1000;
    header.members = {{1, "n", "h:1", true}};
    header.last = {{1}, {1}};
    catalog.cluster = wire::cluster_id_text(header.cluster);
    catalog.bases = {{1, 1000}};

    using kv::test::put;
    kv::test::Machine m;
    m.apply(kv::RaiseLevel{level});
    m.apply({put("a", "0"), put("b", "0"), put("c", "0"), put("d", "0")});
    auto view = m.store.open_view();
    std::string bytes = wire::encode_snapshot_file_header(header);
    wire::SnapshotFrames frames(view->get(), wire::snapshot_file_chain(bytes));
    while (frames.next(&bytes).value()) continue;
    tools::ScratchFile base = tools::ScratchFile::create().value();
    REQUIRE(base.append(bytes).ok());
    REQUIRE(destination->put(catalog.path_of(catalog.bases[0]), base).ok());

    backup::ChangeWriter writer(tools::ScratchFile::create().value(), catalog.cluster, 2, nullptr);
    for (const backup::Change& change : changes) REQUIRE(writer.add(change).ok());
    REQUIRE(writer.add_rules({}).ok());
    catalog.changes = {writer.finish(changes.back().revision, 9000).value()};
    REQUIRE(destination->put(catalog.path_of(catalog.changes[0]), writer.file()).ok());
  }
  ~Backup() { std::filesystem::remove_all(dir); }

  Values values(const Moment& moment, uint64_t bytes_max = kChangedKeysBytesMax) const {
    MomentReader reader(destination.get(), catalog, nullptr, moment);
    Values found;
    const auto take = [&](const client::Item& item) {
      CHECK(found.emplace(item.key, item.value).second);
      return Status();
    };
    const Status read = read_keys(&reader, "", take, bytes_max);
    REQUIRE_MESSAGE(read.ok(), read.message());
    return found;
  }

  // Adds a file without changes of keys.
  void add(const backup::ChangeFile& file, const backup::RuleChanges& rules) {
    backup::ChangeWriter writer(tools::ScratchFile::create().value(), catalog.cluster, file.first,
                                nullptr);
    REQUIRE(writer.add_rules(rules).ok());
    catalog.changes.push_back(writer.finish(file.last, file.time_ms).value());
    REQUIRE(destination->put(catalog.path_of(file), writer.file()).ok());
  }

  // Returns the values of the events, and "?" if some may be missing.
  std::string rules(const Moment& moment) const {
    MomentReader reader(destination.get(), catalog, nullptr, moment);
    std::string found;
    const auto skip = [](const auto&) { return Status(); };
    const Status read = reader.choose([&] {
      if (Status s = reader.read_changes(skip); !s.ok()) return s;
      REQUIRE(reader.read_base(skip, skip).ok());
      return reader.read_rules([&](const kv::SystemEvent& event) {
        found += event.values.front();
        return Status();
      });
    });
    REQUIRE_MESSAGE(read.ok(), read.message());
    return reader.has_all_rules() ? found : found + "?";
  }

  std::string dir = (std::filesystem::temp_directory_path() / "kvs-restore.XXXXXX").string();
  std::unique_ptr<backup::Destination> destination;
  backup::Catalog catalog;
};

// An empty value deletes the key.
backup::Change change(uint64_t revision, uint64_t time_ms, Bytes key, Bytes value) {
  const uint64_t exists = value.empty() ? 0 : 1;
  return {{revision, {time_ms}, key, exists, exists * revision, 0, 0, value}};
}

TEST_CASE("a-moment-is-found-across-a-wrong-clock") {
  constexpr uint64_t kDay = 86'400'000, kStart = 10 * kDay;
  const auto find = [](uint64_t moment_ms, std::initializer_list<uint64_t> times) {
    MomentFinder finder(kStart + moment_ms, kStart, kStart + 100'000);
    uint64_t revision = 0;
    for (const uint64_t time_ms : times) finder.add(++revision, kStart + time_ms);
    return finder.finish();
  };
  CHECK(find(15'000, {10'000, 20'000, 30'000}).value() == 0);
  CHECK(find(25'000, {10'000, kDay, 20'000, 30'000}).value() == 3);
  // The second revision may be before or after the moment.
  CHECK(find(15'000, {10'000, kDay, 20'000}).status().code() == Code::kConflict);
  CHECK(find(15'000, {10'000, kDay}).status().code() == Code::kConflict);
}

TEST_CASE("restore: a time ends before the first later revision, and splits none") {
  const Backup backup({change(2, 2000, "a", "2"), change(2, 2001, "b", "2"),
                       change(3, 5000, "c", "3"), change(4, 3000, "d", "4")});
  CHECK((backup.values({{}, 1999}) == Values{{"a", "0"}, {"b", "0"}, {"c", "0"}, {"d", "0"}}));
  for (const uint64_t ms : {2000u, 3000u, 4999u})
    CHECK((backup.values({{}, ms}) == Values{{"a", "2"}, {"b", "2"}, {"c", "0"}, {"d", "0"}}));
  CHECK((backup.values({{}, 5000}) == Values{{"a", "2"}, {"b", "2"}, {"c", "3"}, {"d", "4"}}));
}

TEST_CASE("restore: more changed keys than fit in memory are read in several passes") {
  const Backup backup({change(2, 2000, "e", "2"), change(3, 2000, "c", ""),
                       change(4, 2000, "aa", "4"), change(5, 2000, "e", "5"),
                       change(6, 2000, "a", "6")});
  const Values expected{{"a", "6"}, {"aa", "4"}, {"b", "0"}, {"d", "0"}, {"e", "5"}};
  for (const uint64_t bytes_max : {1u, 250u, 400u, 10'000u})
    CHECK((backup.values({}, bytes_max) == expected));

  ChangedKeys changed("", "", 250);
  for (const char* key : {"c", "a", "b", "d"}) changed.add(change(2, 0, key, "1"));
  CHECK(changed.existing() == 2);
  CHECK(changed.end() == "c");
}

const kv::SystemEvent kA{2, 100, 9100, {"ns/x"}, {"a"}}, kB{4, 200, 9400, {"ns/x"}, {"b"}},
    kC{6, 300, 9700, {"ns/x"}, {"c"}};

TEST_CASE("restore: each change of the rules up to the moment is delivered once") {
  Backup backup({change(2, 2000, "a", "2")});
  backup.add({3, 4, 9300}, {0, 200, 4, {kA, kB}});
  backup.add({3, 6, 9600}, {0, 250, 6, {kA, kB}});
  backup.add({7, 6, 9700}, {200, 300, 6, {kC}});
  CHECK(backup.rules({}) == "abc");
  CHECK(backup.rules({1, {}}) == "");
  CHECK(backup.rules({2, {}}) == "?");  // its file has format 1
  CHECK(backup.rules({4, {}}) == "a");
  CHECK(backup.rules({6, {}}) == "ab");
  CHECK(backup.rules({{}, 9399}) == "a");
  CHECK(backup.rules({{}, 9400}) == "ab");
  CHECK(backup.rules({{}, 9700}) == "abc");
  std::filesystem::resize_file(
      backup.dir + "/" + backup.catalog.path_of(backup.catalog.changes.back()), 20);
  CHECK(backup.rules({}) == "ab?");
}

TEST_CASE("restore: rules end where a change of them may be missing") {
  Backup backup({change(2, 2000, "a", "2")});
  backup.add({3, 5, 9500}, {0, 100, 3, {kA}});  // the feed could not be read
  CHECK(backup.rules({}) == "a?");
  backup.add({6, 7, 9800}, {200, 300, 7, {kC}});
  CHECK(backup.rules({}) == "a?");
  backup.add({6, 8, 9900}, {100, 300, 8, {kB, kC}});
  CHECK(backup.rules({}) == "abc");

  Backup old({change(2, 2000, "a", "2")}, kv::kMirrorLevel - 1);
  old.add({3, 5, 9500}, {0, 100, 5, {kA}});
  CHECK(old.rules({}) == "?");
}

}  // namespace
}  // namespace kvstore::restore::restore_test
