// Goal: a moment is chosen as documented even if clocks go backwards, and the keys at a moment do
// not depend on the memory limit. Method: small backups are written to a directory and read back.
#include <filesystem>

#include <doctest/doctest.h>

#include "restore/keys.hpp"
#include "unit/kv/kv_testing.hpp"
#include "wire/handshake.hpp"

namespace kvstore::restore::restore_test {
namespace {

using Values = std::map<std::string, std::string>;

// A base at revision 1 and time 1000 with the keys a to d, and one change file up to time 9000.
struct Backup {
  explicit Backup(const std::vector<backup::Change>& changes) {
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
    m.apply({put("a", "0"), put("b", "0"), put("c", "0"), put("d", "0")});
    auto view = m.store.open_view();
    std::string bytes = wire::encode_snapshot_file_header(header);
    wire::SnapshotFrames frames(view->get(), wire::snapshot_file_chain(bytes));
    while (frames.next(&bytes).value()) continue;
    backup::ScratchFile base = backup::ScratchFile::create().value();
    REQUIRE(base.append(bytes).ok());
    REQUIRE(destination->put(catalog.path_of(catalog.bases[0]), base).ok());

    backup::ChangeWriter writer(backup::ScratchFile::create().value(), catalog.cluster, 2, nullptr);
    for (const backup::Change& change : changes) REQUIRE(writer.add(change).ok());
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

  std::string dir = (std::filesystem::temp_directory_path() / "kvs-restore.XXXXXX").string();
  std::unique_ptr<backup::Destination> destination;
  backup::Catalog catalog;
};

// An empty value deletes the key.
backup::Change change(uint64_t revision, uint64_t time_ms, Bytes key, Bytes value) {
  const uint64_t exists = value.empty() ? 0 : 1;
  return {value.empty(), false, revision, time_ms, {}, key, value, exists * revision, exists};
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

}  // namespace
}  // namespace kvstore::restore::restore_test
