#include "log_driver.hpp"

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

namespace kvstore::check {
namespace {

kvs_status collect(void* ctx, const kvs_entry* e) noexcept {
  try {
    static_cast<std::vector<Entry>*>(ctx)->push_back(
        {e->id, e->kind, e->crc32c, std::string(sdk::view(e->data))});
    return KVS_OK;
  } catch (...) {
    return KVS_E_NO_MEMORY;
  }
}

}  // namespace

kvs_status LogDriver::step(const LogStep& step, std::string* message) {
  kvs_error err = sdk::make_error();
  kvs_status status = KVS_OK;
  if (step.kind == LogStep::kWrite) {
    std::vector<kvs_entry> entries;
    for (const Entry& e : step.entries) {
      entries.push_back({e.id, e.kind, e.crc32c, sdk::slice(e.data)});
    }
    kvs_log_write w{};
    w.struct_size = sizeof w;
    w.flags = flag_if(step.sync, KVS_LOG_SYNC) |
              flag_if(step.hard.has_value(), KVS_LOG_SET_HARD_STATE) |
              flag_if(step.truncate_from.has_value(), KVS_LOG_TRUNCATE) | step.other_flags;
    w.hard = step.hard.value_or(kvs_hard_state{});
    w.truncate_from = step.truncate_from.value_or(0);
    w.entries = entries.data();
    w.entry_count = entries.size();
    status = api_->write(handle_, &w, &err);
  } else if (step.kind == LogStep::kCompact) {
    status = api_->compact(handle_, &step.id, &err);
  } else {
    status = api_->reset(handle_, &step.id, &err);
  }
  if (status != KVS_OK) expect_valid_error(err, status);
  if (message != nullptr) *message = message_of(err);
  return status;
}

kvs_log_state LogDriver::state() {
  kvs_log_state s{};
  s.struct_size = sizeof s;
  expect_call("state", KVS_OK, api_->state, handle_, &s);
  return s;
}

kvs_status LogDriver::read(uint64_t first, uint64_t max_count, uint64_t max_bytes,
                           std::vector<Entry>* out) {
  out->clear();
  return api_->read(handle_, first, max_count, max_bytes, collect, out, nullptr);
}

uint64_t LogDriver::term(uint64_t index, kvs_status expected) {
  uint64_t found = 0;
  expect_call("term(" + show(index) + ")", expected, api_->term, handle_, index, &found);
  return found;
}

LogModel LogDriver::contents() {
  const kvs_log_state s = state();
  const Step step("state reports the base " + show(s.base) + " and the last entry " + show(s.last));
  std::vector<Entry> entries;
  const std::string call = "read from " + show(s.base.index + 1) + " without limits";
  expect_call(call, s.last.index == s.base.index ? KVS_E_END : KVS_OK, api_->read, handle_,
              s.base.index + 1, kUnlimited, kUnlimited, collect, &entries);
  LogModel found{s.hard, s.base, {}};
  for (Entry& e : entries) {
    KIT_REQUIRE(e.id.index == found.last().index + 1 && e.id.term >= found.last().term,
                call + " delivered " + show(e.id) + " after " + show(found.last()));
    found.entries.push_back(std::move(e));
  }
  KIT_REQUIRE(found.last() == s.last, call + " ended at " + show(found.last()));
  return found;
}

// ---- mirrored

void MirroredLog::apply(const LogStep& step) {
  std::string message;
  const kvs_status status = driver.step(step, &message);
  last_step_ = describe(step);
  expect_ok(last_step_, status, message);
  if (step.kind == LogStep::kReset) compacted_.apply(step);
  for (const Entry& e : model.entries) {
    if (step.kind != LogStep::kCompact || e.id.index > step.id.index) break;
    compacted_.entries.push_back(e);
  }
  model.apply(step);
}

void MirroredLog::append(uint64_t count, uint64_t term, size_t bytes, bool sync) {
  LogStep step;
  step.sync = sync;
  const uint64_t first = model.last().index + 1;
  for (uint64_t i = 0; i < count; ++i) {
    step.entries.push_back(make_entry(term, first + i, bytes, salt_));
  }
  apply(step);
}

void MirroredLog::vote(uint64_t term, uint64_t voted_for) {
  apply({.sync = true, .hard = kvs_hard_state{term, voted_for, model.last().index}});
}

void MirroredLog::truncate(uint64_t from, uint64_t count, uint64_t term) {
  LogStep step;
  step.sync = true;
  step.truncate_from = from;
  ++salt_;
  for (uint64_t i = 0; i < count; ++i)
    step.entries.push_back(make_entry(term, from + i, 20, salt_));
  apply(step);
}

void MirroredLog::compact(uint64_t index) {
  apply({.kind = LogStep::kCompact,
         .id = {(index >= model.base.index ? model : compacted_).term(index), index}});
}

void MirroredLog::reset(uint64_t term, uint64_t index) {
  apply({.kind = LogStep::kReset, .id = {term, index}});
}

void MirroredLog::refuse(const LogStep& step, kvs_status expected) {
  allow_host_bug();
  std::string message;
  const kvs_status status = driver.step(step, &message);
  const Step where("in a log from base " + show(model.base) + " to " + show(model.last()));
  expect_status(describe(step), status, expected, message);
  last_step_ = "the refused " + describe(step);
  check();
}

void MirroredLog::check() {
  const Step step("after " + last_step_);
  expect_no_difference(difference(model, driver.contents(), model.base.index));
  for (uint64_t index = model.base.index; index <= model.last().index; ++index) {
    expect_equal("the result of term(" + show(index) + ")", driver.term(index), model.term(index));
  }
  driver.term(model.last().index + 1, KVS_E_END);
}

void MirroredLog::check_after_reopen() {
  check();
  driver.reopen();
  last_step_ += ", a clean close and open";
  if (const kvs_log_id base = driver.state().base; base.index < model.base.index) {
    const Step step("after " + last_step_);
    LogModel whole = compacted_;
    whole.hard = model.hard;
    whole.entries.insert(whole.entries.end(), model.entries.begin(), model.entries.end());
    whole.apply({.kind = LogStep::kCompact, .id = base});
    expect_no_difference(difference(whole, driver.contents(), whole.base.index));
    const LogStep again{.kind = LogStep::kCompact, .id = model.base};
    expect_ok(describe(again), driver.step(again));
  }
  check();
}

}  // namespace kvstore::check
