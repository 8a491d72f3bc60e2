// Goal: the usage of a namespace is exact after any command, and its quota stops only growth.
// Method: examples for each rule, and random logs whose stored usage is compared with a recount.
#include <map>

#include "kv/commands/validate.hpp"
#include "kv/records/namespace_records.hpp"
#include "unit/kv/command_generator.hpp"

namespace kvstore::kv::test {
namespace {

NamespaceChange quota(std::string prefix, uint64_t keys_max = 0, uint64_t bytes_max = 0) {
  return {std::move(prefix), false, keys_max, bytes_max};
}

NamespaceChange removal(std::string prefix) {
  return {std::move(prefix), true};
}

std::vector<Namespace> stored(Machine* m) {
  return read_namespaces(**m->store.open_view()).value();
}

Namespace recount(Machine* m, Namespace space) {
  space.keys = space.bytes = 0;
  const Status scanned = (*m->store.open_view())->scan({}, [&](Bytes key, Bytes value) {
    if (!key.starts_with(space.prefix)) return true;
    space.keys++;
    space.bytes += key.size() + decode_record(value)->value_bytes;
    return true;
  });
  REQUIRE(scanned.ok());
  return space;
}

// Returns true if a number has grown and is above its quota.
bool violates(const Namespace& before, const Namespace& after) {
  return (before.keys_max != 0 && after.keys > std::max(before.keys, before.keys_max)) ||
         (before.bytes_max != 0 && after.bytes > std::max(before.bytes, before.bytes_max));
}

Command random_command(Generator* generator) {
  const char* const prefixes[] = {"a", "ab", "b", "b\xff", "k", "k1", "k2", "\xff"};
  if (generator->below(12) != 0) return generator->next().command;
  const std::string prefix = prefixes[generator->below(std::size(prefixes))];
  if (generator->below(4) == 0) return removal(prefix);
  return quota(prefix, generator->below(4), generator->below(3) * 6);
}

}  // namespace

TEST_CASE("a write above a quota has no effect, and the net change counts") {
  Machine m;
  m.apply({put("a/1", "xx"), put("b/1", "x")});
  const CommandResult created = m.apply(quota("a/", 2, 12));
  CHECK(created.ops.at(0).count == 1);
  CHECK(created.ops.at(1).count == 1);
  CHECK(created.ops.at(2).count == 5);
  CHECK(m.apply(quota("b/")).code == Code::kOk);
  CHECK(m.apply({put("a/2", "xxxx")}).code == Code::kOk);  // exactly at both limits
  const MemoryData before = m.store.data();
  const CommandResult refused = m.apply({put_ttl("b/2", "x", 1000), put("a/3", "")});
  CHECK(refused.code == Code::kNoSpace);
  CHECK(refused.reason == Reason::kQuotaExceeded);
  CHECK(refused.message.starts_with("namespace 'a/' would have too many keys (its quota is 2)"));
  CHECK(
      m.apply({put("a/1", "xxx")}).message.starts_with("namespace 'a/' would have too many bytes"));
  CHECK(m.store.data().tables == before.tables);
  CHECK(m.apply({put("a/3", "xx"), del("a/1"), put("a0", "outside")}).code == Code::kOk);
  CHECK(stored(&m) == std::vector<Namespace>{{"a/", 2, 12, 2, 12}, {"b/", 0, 0, 1, 4}});
}

TEST_CASE("above a lowered quota, every write that does not grow works") {
  Machine m;
  m.apply(LeaseGrant{1, 1000});
  m.apply({put("a1", "xxx"), put("a2", "x"), put_leased("a3", "x", 1), put("a4", "x")});
  m.apply(quota("a", 1, 1));
  CHECK(m.apply({put("a1", "yyy")}).code == Code::kOk);
  CHECK(m.apply({put("a1", "y")}).code == Code::kOk);
  CHECK(m.apply({put("a1", "yy")}).code == Code::kNoSpace);
  CHECK(m.apply(LeaseEnd{{{1, 0}}}).code == Code::kOk);
  CHECK(m.apply({del(from("a4"))}).code == Code::kOk);
  CHECK(stored(&m) == std::vector<Namespace>{{"a", 1, 1, 2, 6}});
  CHECK(m.apply(removal("a")).code == Code::kOk);
  CHECK(m.apply({put("a9", "x")}).code == Code::kOk);
  CHECK(m.has("a1"));
}

TEST_CASE("a large value counts with its full size, and a refused one leaves no parts") {
  Machine m;
  m.apply(quota("a", 0, kPartBytes + 100));
  for (const uint64_t id : {1u, 2u}) {
    m.apply(upload_part(id, 0, kPartBytes));
    m.apply(upload_part(id, 1, 5));
    const Code code = m.apply({put_upload("a" + std::to_string(id), id, kPartBytes + 5)}).code;
    CHECK(code == (id == 1 ? Code::kOk : Code::kNoSpace));
  }
  CHECK(stored(&m).at(0).bytes == kPartBytes + 7);
  CHECK(m.stored_parts(2) == 0);
}

TEST_CASE("namespaces are limited and do not overlap") {
  Limits limits;
  limits.namespaces_max = 4;
  limits.namespace_scan_keys_max = 2;
  limits.namespace_scan_bytes_max = 20;
  Machine m(limits);
  m.apply({put("k1", ""), put("k2", ""), put("k3", ""), put("v", std::string(20, 'x'))});
  CHECK(m.apply(quota("k")).code == Code::kConflict);
  CHECK(m.apply(quota("v")).code == Code::kConflict);
  m.apply({del("k3"), put("v", std::string(19, 'x'))});
  for (const char* prefix : {"k", "v", "ab"}) CHECK(m.apply(quota(prefix)).code == Code::kOk);
  for (const char* prefix : {"a", "abc"})
    CHECK(m.apply(quota(prefix)).message.find("overlaps the namespace 'ab'") != Bytes::npos);
  CHECK(m.apply(quota("")).code == Code::kInvalid);
  CHECK(m.apply(quota(std::string(kNamespacePrefixBytesMax + 1, 'z'))).code == Code::kInvalid);
  CHECK(m.apply(quota(std::string(kNamespacePrefixBytesMax, 'z'))).code == Code::kOk);
  CHECK(m.apply(quota("y")).message.starts_with("the limit of 4 namespaces"));
  CHECK(m.apply(removal("y")).reason == Reason::kNamespaceNotFound);
  m.apply({put("k3", "")});
  CHECK(m.apply(quota("k", 9)).ops.at(0).count == 0);  // a new quota needs no count
}

TEST_CASE("the command needs level 6, and damaged records stop the node") {
  const Command command = quota("p", 1, UINT64_MAX);
  std::string encoded = encode_command(command);
  CHECK(decode_command(encoded)->command == command);
  encoded[10] = 2;
  CHECK(decode_command(encoded).status().code() == Code::kCorrupt);
  const std::string valid = encode_namespace({});
  const std::pair<Bytes, std::string> damaged[] = {
      {"ab", valid}, {"", valid}, {"b", valid + "x"}, {"b", "\x02" + valid.substr(1)}};
  for (const auto& [prefix, value] : damaged) {
    Machine m;
    m.apply(quota("a"));
    const WriteOp op{WriteOp::Kind::kPut, kTableSystem, namespace_key(prefix), value};
    REQUIRE(m.store.write({&op, 1}, {1, 1, {}}).ok());
    CHECK(m.machine->reload().code() == Code::kCorrupt);
  }
}

// `single` applies one command at a time.  `batched` applies the same log in batches, and is often
// reloaded.  `unlimited` has no namespaces, and shows what a refused write would have done.
TEST_CASE("random logs: the usage equals a recount, and exactly the violations are refused") {
  int refusals = 0;
  for (uint64_t seed = 1; seed <= 12; seed++) {
    CAPTURE(seed);
    Generator generator(seed, {.more_keys = 25, .value_bytes_end = 6});
    Machine single, batched;
    std::vector<Command> batch;
    std::vector<CommandResult> expected;
    for (int step = 0; step < 400; step++) {
      CAPTURE(step);
      const std::vector<Namespace> before = stored(&single);
      batch.push_back(random_command(&generator));
      expected.push_back(single.apply(batch.back()));
      for (const Namespace& space : stored(&single)) REQUIRE(space == recount(&single, space));
      Machine unlimited;
      const bool is_refused = expected.back().reason == Reason::kQuotaExceeded;
      if (is_refused) {
        refusals++;
        unlimited.store.replace(batched.store.data());
        unlimited.index = batched.index;
        unlimited.reopen();
        unlimited.apply(std::vector(batch.begin(), batch.end() - 1));
        for (const Namespace& space : before) unlimited.apply(removal(space.prefix));
        REQUIRE(unlimited.apply(batch.back()).code == Code::kOk);
      }
      REQUIRE(is_refused == std::ranges::any_of(before, [&](const Namespace& space) {
                return violates(space, recount(is_refused ? &unlimited : &single, space));
              }));
      if (generator.below(8) != 0) continue;
      REQUIRE(batched.apply(std::exchange(batch, {})) == std::exchange(expected, {}));
      REQUIRE(batched.store.data().tables == single.store.data().tables);
      if (generator.below(2) == 0) REQUIRE(batched.machine->reload().ok());
    }
  }
  CHECK(refusals > 50);
}

}  // namespace kvstore::kv::test
