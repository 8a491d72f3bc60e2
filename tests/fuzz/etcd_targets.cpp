// The reader of etcd's files.  A server must be able to read every state that it produces.
#include "kv/auth/rules.hpp"
#include "kv/watch/change_reader.hpp"
#include "support/etcd_file.hpp"
#include "target.hpp"

namespace kvstore::fuzz {
namespace {

void run_etcd_file(Bytes input) {
  // Otherwise almost every insertion would be refused for the size alone.
  std::string bytes(input);
  if (bytes.size() % test::EtcdFile::kPageBytes != 32)
    bytes.resize((bytes.size() / test::EtcdFile::kPageBytes + 1) * test::EtcdFile::kPageBytes);
  Result<test::MemoryView> view = test::convert_etcd_file(bytes);
  if (!view) return assert_says_why(view.status());
  KVS_ASSERT(kv::auth::Rules::load(&*view).ok());
  const kv::Revisions revisions = kv::read_revisions(*view).value();
  const kv::Range all{kv::Range::Kind::kAll, {}, {}};
  const auto ignore = [](const auto&) { return true; };
  for (uint64_t at = revisions.compacted; at <= revisions.current; ++at)
    KVS_ASSERT(kv::scan_items(*view, at, all, 0, 0, UINT64_MAX, ignore).ok());
  KVS_ASSERT(kv::read_changes(*view, {revisions.oldest_watchable, 0}, {all, true}, ignore).ok());
}

void seed_etcd_file(Seeds* out) {
  test::EtcdFile file;
  file.schedule_compaction(20);
  file.grant(7, 60);
  for (uint64_t revision = 19; revision < 24; ++revision)
    file.put({revision, 0}, "a", 2, revision - 9);
  file.put({23, 1}, "b", 23, 1);
  file.erase({24, 0}, "a");
  file.put({24, 1}, "a", 24, 1, "leased", 7);
  out->push_back(file.bytes());
  file.buckets["auth"]["authEnabled"] = "\1";
  file.buckets["meta"]["storageVersion"] = "3.6.0";
  file.add_user("root", "root", "$2a$10$" + std::string(53, 'a'));
  file.add_user("user", "role");
  file.permit("role", 2, "a", "b");
  out->push_back(file.bytes());
}

constexpr Target kEtcdTargets[] = {{"etcd_file", run_etcd_file, seed_etcd_file, 2'000}};

}  // namespace

std::span<const Target> etcd_targets() {
  return kEtcdTargets;
}

}  // namespace kvstore::fuzz
