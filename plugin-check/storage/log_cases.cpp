// Cases about the log's writer.  Method: each case does steps on the plugin and on a model,
// compares them, closes, opens again and compares once more.
#include <algorithm>
#include <limits>

#include "kit/guarded.hpp"
#include "log_driver.hpp"

namespace kvstore::check {
namespace {

void new_log_is_empty(Context& c) {
  MirroredLog(c).check_after_reopen();
}

void append_one(Context& c) {
  MirroredLog log(c);
  log.append(1, 1);
  log.check_after_reopen();
  log.append(1, 1, 0);
  log.append(1, 2);
  log.check_after_reopen();
}

void append_thousand(Context& c) {
  MirroredLog log(c);
  log.append(1000, 3, 100);
  log.check_after_reopen();
  for (int i = 0; i < 50; ++i) log.append(20, 4, 300, i % 10 == 9);
  log.check_after_reopen();
}

void entry_sizes(Context& c) {
  MirroredLog log(c);
  for (size_t bytes : {0u, 1u, 15u, 4095u, 4096u, 65536u, (1u << 20) + 64u, 8u << 20}) {
    log.append(1, 1, bytes);
  }
  log.check_after_reopen();
}

void fields_are_verbatim(Context& c) {
  MirroredLog log(c);
  LogStep step;
  step.sync = true;
  const uint64_t large = std::numeric_limits<uint64_t>::max();
  Entry e = make_entry(large - 1, 1, 3);
  e.kind = std::numeric_limits<uint32_t>::max();
  e.crc32c = 0xDEADBEEFu;
  e.data = std::string("\0\xFF\0", 3);
  step.entries.push_back(e);
  step.hard = kvs_hard_state{large, large - 2, large - 3};
  log.apply(step);
  log.check_after_reopen();
}

void hard_state(Context& c) {
  MirroredLog log(c);
  log.vote(1, 7);
  log.check_after_reopen();
  log.append(3, 1);
  log.vote(2, 0);
  log.check_after_reopen();
  log.vote(2, 9);
  log.append(1, 2);
  log.check_after_reopen();
}

void vote_and_entries_in_one_write(Context& c) {
  MirroredLog log(c);
  log.apply({.sync = true,
             .hard = kvs_hard_state{4, 2, 0},
             .entries = {make_entry(4, 1, 10), make_entry(4, 2, 10)}});
  log.check_after_reopen();
}

void empty_sync(Context& c) {
  MirroredLog log(c);
  log.apply({.sync = true});
  log.append(2, 1, 20, false);
  log.apply({.sync = true});
  log.check_after_reopen();
  log.apply({.sync = false});
  log.check();
}

void gap_is_refused(Context& c) {
  MirroredLog log(c);
  log.append(3, 2);
  for (uint64_t index : {0u, 1u, 3u, 5u, 100u}) {
    log.refuse(
        {.sync = true, .hard = kvs_hard_state{50, 1, 1}, .entries = {make_entry(2, index, 5)}},
        KVS_E_INVALID);
  }
  log.refuse({.entries = {make_entry(2, 4, 5), make_entry(2, 6, 5)}}, KVS_E_INVALID);
  log.driver.reopen();
  log.append(1, 2);
  log.check_after_reopen();
}

void term_going_back_is_refused(Context& c) {
  MirroredLog log(c);
  log.append(3, 5);
  LogStep step;
  step.sync = true;
  step.entries = {make_entry(4, 4, 5)};
  log.refuse(step, KVS_E_INVALID);
  step.entries = {make_entry(6, 4, 5), make_entry(5, 5, 5)};
  log.refuse(step, KVS_E_INVALID);
  step.truncate_from = 3;
  step.entries = {make_entry(4, 3, 5)};
  log.refuse(step, KVS_E_INVALID);
  log.compact(3);
  step.truncate_from.reset();
  step.entries = {make_entry(4, 4, 5)};
  log.refuse(step, KVS_E_INVALID);
  log.append(1, 5);
  log.check_after_reopen();
}

void unknown_write_flag_is_refused(Context& c) {
  MirroredLog log(c);
  log.append(2, 1);
  for (const uint32_t flag : kUnknownFlags) {
    const Step step("with the unknown flag " + show_flags(flag));
    log.refuse({.sync = true,
                .hard = kvs_hard_state{2, 1, 0},
                .truncate_from = 2,
                .entries = {make_entry(2, 2, 4)},
                .other_flags = flag},
               KVS_E_UNSUPPORTED);
  }
}

void truncate_positions(Context& c) {
  for (uint64_t from : {1u, 2u, 6u, 10u, 11u}) {
    MirroredLog log(c, "log" + std::to_string(from));
    log.append(5, 1);
    log.append(5, 2);
    log.truncate(from, 0, 0);
    log.check_after_reopen();
    log.append(2, 3);
    log.check_after_reopen();
  }
}

void truncate_and_append(Context& c) {
  for (uint64_t from : {1u, 5u, 10u, 11u}) {
    for (uint64_t count : {1u, 3u, 20u}) {
      MirroredLog log(c, "log" + std::to_string(from) + "-" + std::to_string(count));
      log.append(10, 1);
      log.truncate(from, count, 4);
      log.check_after_reopen();
    }
  }
}

void truncate_out_of_range(Context& c) {
  MirroredLog log(c);
  log.append(10, 1);
  log.compact(4);
  for (uint64_t from : {0u, 1u, 4u, 12u, 1000u}) {
    log.refuse({.sync = true,
                .hard = kvs_hard_state{9, 9, 9},
                .truncate_from = from,
                .entries = {make_entry(9, from, 5)}},
               KVS_E_INVALID);
  }
  log.truncate(5, 0, 0);  // down to the base
  log.check_after_reopen();
  log.truncate(5, 2, 3);  // nothing to truncate
  log.check_after_reopen();
}

void vote_truncate_append_in_one(Context& c) {
  MirroredLog log(c);
  log.append(10, 1);
  log.apply({.sync = true,
             .hard = kvs_hard_state{3, 1, 5},
             .truncate_from = 6,
             .entries = {make_entry(2, 6, 30, 9), make_entry(3, 7, 0, 9)}});
  log.check_after_reopen();
}

void largest_entry(Context& c) {
  MirroredLog log(c);
  log.append(1, 1, KVS_LOG_ENTRY_BYTES_MAX);
  log.append(1, 1);
  log.driver.reopen();
  log.check();
}

void crc_is_not_verified(Context& c) {
  constexpr uint32_t kCrcOfDigits = 0xE3069283;
  MirroredLog log(c);
  for (const uint32_t crc : {kCrcOfDigits, kCrcOfDigits + 1, 0u}) {
    const Step step(crc == kCrcOfDigits ? "with a correct crc32c"
                                        : "with a crc32c that does not match");
    log.apply({.sync = true, .entries = {{{1, log.model.last().index + 1}, 1, crc, "123456789"}}});
    log.check_after_reopen();
  }
}

void close_keeps_every_write(Context& c) {
  MirroredLog log(c);
  log.append(5, 1, 20, true);
  log.check_after_reopen();
  log.append(5, 1, 20, false);
  log.check_after_reopen();
  log.apply({.hard = kvs_hard_state{2, 3, 4}});
  log.check_after_reopen();
  log.apply({.hard = kvs_hard_state{2, 3, 5}});  // only the commit index changes
  log.check_after_reopen();
  log.apply({.truncate_from = 8});
  log.check_after_reopen();
}

// Members count only if their flag is set.
void members_without_flags(Context& c) {
  MirroredLog log(c);
  log.append(3, 1);
  const kvs_log_write w{sizeof w, KVS_LOG_SYNC, {9, 9, 9}, 2, nullptr, 0};
  const Step step("after a write that has `hard` and truncate_from, but only the flag SYNC");
  expect_call("write", KVS_OK, log.driver.api().write, log.driver.handle(), &w);
  log.check();
}

void null_entry_data(Context& c) {
  MirroredLog log(c);
  const kvs_entry entry{{1, 1}, 0, 0, {nullptr, 0}};
  const kvs_log_write w{sizeof w, KVS_LOG_SYNC, {}, 0, &entry, 1};
  const Step step("with an entry whose data is {NULL, 0}");
  expect_call("write", KVS_OK, log.driver.api().write, log.driver.handle(), &w);
  log.model.entries.push_back({entry.id, 0, 0, ""});
  log.check_after_reopen();
}

// Calls state() with a struct of `size` bytes.  It may fail only if that is less than the whole.
void state_with_size(LogDriver& log, uint32_t size) {
  const Step step("state with struct_size " + show(size));
  constexpr unsigned char kUntouched = 0x5A;
  struct {
    kvs_log_state state;
    char after[128];
  } out;
  std::memset(&out, kUntouched, sizeof out);
  out.state.struct_size = size;
  const kvs_status status = log.api().state(log.handle(), &out.state, nullptr);
  if (size >= sizeof out.state) expect_ok("the call", status);
  const auto* bytes = reinterpret_cast<const unsigned char*>(&out);
  for (size_t i = size; i < sizeof out; ++i) {
    KIT_REQUIRE(bytes[i] == kUntouched,
                "the plugin wrote to byte " + show(i) + ", beyond the struct");
  }
  KIT_REQUIRE(out.state.struct_size <= size, "the plugin increased struct_size");
  if (status == KVS_OK) expect_equal<uint64_t>("hard.term", out.state.hard.term, 7);
}

void struct_sizes(Context& c) {
  MirroredLog log(c);
  for (const uint32_t extra : {0u, 64u}) {
    const Guarded<kvs_log_write> w(
        {sizeof(kvs_log_write), KVS_LOG_SET_HARD_STATE, {7, 0, 0}, 0, nullptr, 0}, extra);
    expect_call("write with struct_size " + show(w.get()->struct_size), KVS_OK,
                log.driver.api().write, log.driver.handle(), w.get());
    state_with_size(log.driver, static_cast<uint32_t>(sizeof(kvs_log_state)) + extra);
  }
}

void shorter_state_struct(Context& c) {
  allow_host_bug();
  MirroredLog log(c);
  log.vote(7, 1);
  state_with_size(log.driver, offsetof(kvs_log_state, last));
}

}  // namespace

void add_log_cases(Suite& suite) {
  suite.add({
      {"log-new-is-empty", "A new log has base, last and hard state zero.", kMust, kLog,
       new_log_is_empty},
      {"log-append-one", "Single entries are read back, also after a reopen.", kMust, kLog,
       append_one},
      {"log-append-thousand", "Writes of many entries are read back, whether synced or not.", kMust,
       kLog, append_thousand},
      {"log-entry-sizes", "Entries of 0 bytes to 8 MiB are read back.", kMust, kLog, entry_sizes},
      {"log-empty-data-may-be-null", "The data pointer of an empty entry may be NULL.", kMust, kLog,
       null_entry_data},
      {"log-largest-entry", "An entry of KVS_LOG_ENTRY_BYTES_MAX bytes is read back.", kMust, kLog,
       largest_entry},
      {"log-fields-are-verbatim",
       "Every field of an entry and of the hard state keeps all its bits.", kMust, kLog,
       fields_are_verbatim},
      {"log-crc-is-not-verified",
       "An entry is stored and read even if its crc32c does not match its data.", kMust, kLog,
       crc_is_not_verified},
      {"log-hard-state", "The hard state is kept across other writes and reopens.", kMust, kLog,
       hard_state},
      {"log-vote-and-entries-in-one-write", "One write can store the hard state and entries.",
       kMust, kLog, vote_and_entries_in_one_write},
      {"log-empty-sync", "A write may consist of SYNC alone, or of nothing.", kMust, kLog,
       empty_sync},
      {"log-members-need-their-flags",
       "A write ignores hard and truncate_from unless their flags are set.", kMust, kLog,
       members_without_flags},
      {"log-close-keeps-every-write",
       "After a clean close, open finds every write, whether synced or not.", kMust, kLog | kOnDisk,
       close_keeps_every_write},
      {"log-gap-is-refused",
       "A write whose entries are not contiguous is INVALID and changes nothing.", kMust, kLog,
       gap_is_refused},
      {"log-term-going-back-is-refused",
       "An entry with a lower term than its predecessor is INVALID and changes nothing.", kMust,
       kLog, term_going_back_is_refused},
      {"log-unknown-flag-is-refused",
       "A write with an unknown flag is UNSUPPORTED and changes nothing.", kMust, kLog,
       unknown_write_flag_is_refused},
      {"log-truncate-positions",
       "A truncation removes the entry at truncate_from and all later ones.", kMust, kLog,
       truncate_positions},
      {"log-truncate-and-append", "One write can replace the last entries with fewer or more.",
       kMust, kLog, truncate_and_append},
      {"log-truncate-out-of-range",
       "A truncation at or below the base, or beyond last + 1, is INVALID and changes nothing.",
       kMust, kLog, truncate_out_of_range},
      {"log-vote-truncate-append-in-one",
       "One write can store the hard state, truncate and append.", kMust, kLog,
       vote_truncate_append_in_one},
      {"log-respects-struct-size",
       "write and state accept larger structs, and access nothing beyond struct_size.", kMust, kLog,
       struct_sizes},
      {"log-state-fits-a-shorter-struct",
       "state writes nothing beyond the shorter struct of an earlier host.", kShould, kLog,
       shorter_state_struct},
  });
}

}  // namespace kvstore::check
