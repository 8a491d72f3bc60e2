// Goal: rare states of etcd are converted correctly, and unusable files are refused with the
// reason. Method: builds files byte by byte, and reads the result with the server's own functions.
#include <doctest/doctest.h>
#include <fmt/format.h>

#include "kv/auth/rules.hpp"
#include "kv/records/system_records.hpp"
#include "kv/watch/change_reader.hpp"
#include "migration/etcd/export.hpp"
#include "seal/sha256.hpp"
#include "support/etcd_file.hpp"

namespace kvstore::test::etcd_test {
namespace {

const kv::Range kAll{kv::Range::Kind::kAll, {}, {}};

MemoryView convert(const EtcdFile& file) {
  const Result<MemoryView> view = convert_etcd_file(file.bytes());
  REQUIRE_MESSAGE(view.ok(), view.status().message());
  return *view;
}

void check_refused(Bytes bytes, Code code, const char* reason) {
  const Status status = convert_etcd_file(bytes).status();
  CHECK(status.code() == code);
  CHECK(status.message().c_str() == doctest::Contains(reason));
}

// Returns "key:version " for each key.
std::string items_at(kv::View& view, uint64_t at) {
  std::string out;
  const auto add = [&](const kv::ItemView& item) {
    out += fmt::format("{}:{} ", item.key, item.version);
    return true;
  };
  REQUIRE(kv::scan_items(view, at, kAll, 0, 0, UINT64_MAX, add).ok());
  return out;
}

TEST_CASE("every version is readable after an unfinished compaction") {
  for (uint64_t compacted = 2; compacted <= 40; ++compacted) {
    EtcdFile file;
    file.schedule_compaction(compacted);
    for (uint64_t at = compacted / 2 + 1; at <= 40; ++at) file.put({at, 0}, "a", 2, at - 1);
    file.erase({compacted, 1}, "gone");
    MemoryView view = convert(file);
    CHECK(kv::read_revisions(view)->compacted == compacted);
    for (uint64_t at = compacted; at <= 40; ++at)
      CHECK(items_at(view, at) == fmt::format("a:{} ", at - 1));
  }
}

TEST_CASE("the newest revision needs no change") {
  EtcdFile file;
  uint64_t expected = 1;
  SUBCASE("new") {}
  SUBCASE("compacted tombstone") {
    file.schedule_compaction(expected = 9);
  }
  SUBCASE("bumped") {
    file.schedule_compaction(expected = 1000);
    file.buckets["key"][EtcdFile::position({expected, 0})] = "";
  }
  MemoryView view = convert(file);
  CHECK(kv::read_revisions(view)->current == expected);
}

TEST_CASE("the changes of a key in one revision become one") {
  EtcdFile file;
  file.put({2, 0}, "a", 2, 1);
  file.put({2, 1}, "b", 2, 1);
  file.put({3, 0}, "b", 2, 2);
  file.put({3, 1}, "c", 3, 1);
  file.erase({3, 2}, "a");
  file.erase({3, 3}, "b");
  file.erase({3, 4}, "c");
  file.put({3, 5}, "a", 3, 1);
  MemoryView view = convert(file);
  CHECK(items_at(view, 2) == "a:1 b:1 ");
  CHECK(items_at(view, 3) == "a:1 ");
  std::string changes;
  const auto add = [&](const kv::ChangeView& change) {
    changes += fmt::format("{}:{}>{} ", change.now.key, change.prev->version, change.now.version);
    return true;
  };
  REQUIRE(kv::read_changes(view, {3, 0}, {kAll, true}, add).ok());
  CHECK(changes == "b:1>0 a:1>1 ");
}

TEST_CASE("a compacted value leaves no parts, and a missing lease is detached") {
  EtcdFile file;
  file.put({2, 0}, "a", 2, 1, std::string(kv::kPartBytes + 1, 'x'));
  file.put({3, 0}, "a", 2, 2, std::string(kv::kPartBytes, 'x'), 7);
  file.schedule_compaction(3);
  MemoryView view = convert(file);
  CHECK_FALSE(view.cursor({kv::kTableParts, {}, {}}).value()->next().value());
  const auto check = [](const kv::ItemView& item) {
    CHECK(item.lease == 0);
    return true;
  };
  CHECK(kv::read_item(view, 0, "a", check).ok());
}

TEST_CASE("users keep their numbers and gain no permission") {
  EtcdFile file;
  file.add_user("root", "root");
  MemoryView first = convert(file);
  file.add_user("alice", "deleted");
  file.permit("app", 0, "a", "b");
  file.permit("app", 1, "a", "b");
  file.permit("app", 2, "", "z");
  file.permit("app", 2, "z", "a");
  MemoryView second = convert(file);
  const kv::auth::RulesPtr rules = kv::auth::Rules::load(&second).value();
  CHECK(*rules->user("root") == *kv::auth::Rules::load(&first).value()->user("root"));
  CHECK(rules->mode() == kv::auth::Mode::kOff);
  CHECK(rules->is_root(*rules->user("root")));
  CHECK(rules->user("alice")->roles.empty());
  const kv::auth::Permission merged{kv::auth::kRead | kv::auth::kWrite,
                                    {kv::Range::Kind::kPrefix, "a", {}}};
  CHECK(rules->role("app")->permissions == std::vector{merged});
}

TEST_CASE("users whose hashes collide get different numbers") {
  EtcdFile file;
  for (const char* name : {"u349501", "u885560"}) file.add_user(name, "");
  MemoryView view = convert(file);
  const kv::auth::RulesPtr rules = kv::auth::Rules::load(&view).value();
  CHECK(rules->user("u885560")->number == rules->user("u349501")->number + 1);
}

TEST_CASE("content that kvstore cannot represent is refused") {
  EtcdFile file;
  const auto refused = [&](const char* reason) {
    check_refused(std::exchange(file, {}).bytes(), Code::kUnsupported, reason);
  };
  file.grant(UINT64_MAX, 60);
  refused("lease -1 has a negative id");
  file.put({2, 0}, "a", 2, 1, "v", UINT64_MAX);
  file.erase({3, 0}, "a");
  refused("lease -1 has a negative id");
  file.put({2, 0}, std::string(kv::kKeyBytesMax + 1, 'k'), 2, 1);
  refused("more than 65536 bytes");
  file.schedule_compaction(kv::kBumpRevisionMax + 1);
  refused("exceeds the limit");
  file.buckets["meta"]["storageVersion"] = "3.8.0";
  refused("'3.8.0' is unknown");
  file.add_user("a:b", "");
  refused("user 'a:b' needs a name");
  file.add_user("slow", "", "$2a$15$" + std::string(53, 'a'));
  refused("cost 4 to 14");
  file.buckets["auth"]["authEnabled"] = "\1";
  refused("must be a user 'root'");
  for (size_t i = 0; i <= kv::auth::kUsersMax; ++i) file.add_user(std::to_string(i), "");
  refused("10000 users");
  for (size_t i = 0; i <= kv::auth::kRolesMax; ++i) file.permit(std::to_string(i), 0, "a", "");
  refused("1000 roles");
  for (size_t i = 0; i <= kv::auth::kRolePermissionsMax; ++i)
    file.permit("r", 0, std::to_string(i), "");
  refused("1000 permissions");
}

TEST_CASE("damaged records are refused") {
  EtcdFile file;
  const auto refused = [&](const char* reason) {
    check_refused(std::exchange(file, {}).bytes(), Code::kCorrupt, reason);
  };
  file.buckets["key"][EtcdFile::position({2, 0})] = "\x0a\x7f";
  refused("a record of revision 2");
  file.put({3, 0}, "a", 3, 1);
  refused("revision 2 is missing");
  file.put({2, 0}, "a", 1, 2);
  refused("the history of the key 'a'");
  file.erase({2, 0}, "a");
  refused("the history of the key 'a'");
  file.grant(1, 0);
  refused("a lease");
  file.permit("role", 3, "a", "");
  refused("a permission");
  file.buckets.erase("auth");
  refused("'auth' is missing");
  for (int i = 0; i < 64; ++i) file.buckets[std::to_string(i)] = {};
  refused("list of buckets");
}

TEST_CASE("damaged pages are refused") {
  constexpr size_t kPage = EtcdFile::kPageBytes;
  const std::string good = EtcdFile().bytes();
  const auto with = [&](size_t offset, Bytes bytes) {
    return std::string(good).replace(offset, bytes.size(), bytes);
  };
  CHECK(convert_etcd_file(good + seal::sha256(good)).ok());
  check_refused(good + seal::sha256(""), Code::kCorrupt, "SHA-256");
  for (size_t bytes = 32; bytes < good.size(); bytes += 32)
    check_refused(good.substr(0, bytes), Code::kCorrupt, "truncated");
  for (const size_t meta : {size_t{0}, kPage})
    check_refused(with(meta + 40, "x"), Code::kCorrupt, "checksum");
  check_refused(with(2 * kPage, EtcdFile::branch(2, 2)), Code::kCorrupt, "used twice");
  check_refused(with(2 * kPage, EtcdFile::branch(2, 99)), Code::kCorrupt, "outside");
  check_refused(with(3 * kPage + 31, "x"), Code::kCorrupt, "misplaced");
  check_refused(with(good.find("lease"), "a"), Code::kCorrupt, "out of order");
  std::string deep = EtcdFile::meta(0, 40) + EtcdFile::meta(1, 40);
  for (size_t page = 2; page < 40; ++page) deep += EtcdFile::branch(page, page + 1);
  check_refused(deep, Code::kCorrupt, "too deep");
}

Result<std::string> exported(kv::View& view, etcd::ExportOptions options = {}) {
  etcd::Export database(&view, std::move(options));
  const Result<etcd::ExportReport> report = database.prepare();
  if (!report) return report.status();
  std::string file;
  while (database.next(&file).value()) {
  }
  CHECK(file.size() == report->bytes);
  return file;
}

TEST_CASE("an export does not depend on the memory for sorting, and can be stopped") {
  EtcdFile file;
  for (uint64_t at = 2; at < 100; ++at)
    file.put({at, 0}, std::to_string(at * 37 % 101) + std::string(at % 7 * 30, 'k'), at, 1);
  file.schedule_compaction(90);
  MemoryView view = convert(file);
  const std::string whole = exported(view).value();
  MemoryView again = convert_etcd_file(whole).value();
  CHECK(items_at(again, 90) == items_at(view, 90));
  for (const uint64_t bytes : {1U, 300U, 2000U})
    CHECK((exported(view, {.sort_bytes_max = bytes}).value() == whole));
  int steps = 0;
  const auto stop = [&] { return ++steps == 50 ? Status(Code::kCancelled) : Status(); };
  CHECK(exported(view, {.on_step = stop}).status().code() == Code::kCancelled);
  CHECK(steps == 50);
}

TEST_CASE("an export keeps every leaf when a branch fills up") {
  EtcdFile file;
  for (uint64_t at = 2; at < 124; ++at) {
    file.put({at, 0}, std::to_string(at), at, 1, std::string(31 << 10, 'v'));
    if (at < 118) continue;
    MemoryView view = convert(file), again = convert_etcd_file(exported(view).value()).value();
    CHECK(items_at(again, 0) == items_at(view, 0));
  }
}

TEST_CASE("an export refuses a value that is too large for etcd") {
  const auto data = std::make_shared<MemoryData>();
  data->tables[kv::kTableUser]["huge"] =
      kv::encode_record({2, 2, 1, 0, etcd::KeyBucket::kValueBytesMax + 1, /*upload_id=*/1, {}});
  data->tables[kv::kTableSystem][std::string(kv::kMachineKey)] =
      kv::encode_machine({.revision = 2, .compacted_revision = 2});
  MemoryView view(data);
  const Status status = exported(view).status();
  CHECK(status.code() == Code::kUnsupported);
  CHECK(status.message().c_str() == doctest::Contains("huge"));
}

}  // namespace
}  // namespace kvstore::test::etcd_test
