#include "state_driver.hpp"

#include <algorithm>

#include <kvstore/sdk/guard.hpp>
#include <kvstore/sdk/slice.hpp>

namespace kvstore::check {
namespace {

// No case writes as many.  It ends an iterator that repeats pairs.
constexpr size_t kPairsMax = 1'000'000;

struct Delivered {
  std::string bytes;
  int calls = 0;
};

kvs_status deliver(void* ctx, const kvs_slice* s) noexcept {
  auto& to = *static_cast<Delivered*>(ctx);
  ++to.calls;
  return sdk::append_to_string(&to.bytes, s);
}

// Returns CONFLICT if the keys do not arrive once each and in order.
kvs_status collect_found(void* ctx, uint32_t i, uint32_t found, const kvs_slice* value) noexcept {
  try {
    auto& out = *static_cast<std::vector<std::optional<std::string>>*>(ctx);
    if (i != out.size()) return KVS_E_CONFLICT;
    out.push_back(found != 0 ? std::optional<std::string>(sdk::view(*value)) : std::nullopt);
    return KVS_OK;
  } catch (...) {
    return KVS_E_NO_MEMORY;
  }
}

// Returns "" if `head` fits the value, and otherwise what is wrong.
std::string head_mismatch(const kvs_head* head, const std::optional<std::string_view>& value) {
  if (head == nullptr || !value) return (head == nullptr) == !value ? "" : "wrong existence";
  if (head->value_bytes != value->size())
    return "value_bytes is " + show(head->value_bytes) + ", expected " + show(value->size());
  return value->starts_with(sdk::view(head->bytes)) ? "" : "the bytes are no prefix of the value";
}

void expect_heads(const kvs_state_api& api, kvs_state* state, uint32_t table,
                  const std::vector<kvs_slice>& keys,
                  const std::vector<std::optional<std::string>>& values) {
  struct Progress {
    const std::vector<std::optional<std::string>>& values;
    size_t next = 0;
    std::string wrong = {};
  } progress{values};
  const kvs_head_sink compare = [](void* ctx, uint32_t i, const kvs_head* head) noexcept {
    auto& p = *static_cast<Progress*>(ctx);
    const bool is_next = i == p.next++ && i < p.values.size();
    if (p.wrong.empty()) p.wrong = is_next ? head_mismatch(head, p.values[i]) : "wrong order";
    return kvs_status{KVS_OK};
  };
  expect_call("get_heads", KVS_OK, api.get_heads, state, table, keys.data(),
              static_cast<uint32_t>(keys.size()), compare, &progress);
  KIT_REQUIRE(progress.wrong.empty(), "get_heads differs from get_many: " + progress.wrong);
  KIT_REQUIRE(progress.next == keys.size(), "get_heads did not call the sink once for each key");
}

std::string describe(const Batch& batch) {
  return "write of " + show(batch.ops.size()) + " operations at " + show(batch.at);
}

}  // namespace

std::string describe(const Scan& scan) {
  return "an iterator over table " + show(scan.table) +
         (scan.lower.empty() ? "" : ", lower " + show(scan.lower)) +
         (scan.upper.empty() ? "" : ", upper " + show(scan.upper)) +
         (scan.reverse ? ", REVERSE" : "") + (scan.keys_only ? ", KEYS_ONLY" : "");
}

Pairs expected_pairs(const StateModel& model, const Scan& scan,
                     const std::optional<std::string>& seek) {
  Pairs out;
  for (const auto& [key, value] : model.tables[scan.table]) {
    if (key < scan.lower || (!scan.upper.empty() && key >= scan.upper)) continue;
    if (seek && (scan.reverse ? key > *seek : key < *seek)) continue;
    out.emplace_back(key, scan.keys_only ? "" : value);
  }
  if (scan.reverse) std::reverse(out.begin(), out.end());
  return out;
}

void expect_pairs(const Pairs& found, const Pairs& expected) {
  const auto [f, e] = std::mismatch(found.begin(), found.end(), expected.begin(), expected.end());
  if (f == found.end() && e == expected.end()) return;
  const auto text = [](const auto& pair) { return show(pair.first) + " = " + show(pair.second); };
  fail("after " + show(f - found.begin()) + " correct pairs, iter_next delivered " +
       (f == found.end() ? "END" : text(*f)) + ", expected " +
       (e == expected.end() ? "END" : text(*e)));
}

void expect_value(const std::string& call, const std::optional<std::string>& found,
                  const std::optional<std::string>& expected) {
  KIT_REQUIRE(found == expected, call + " found " + (found ? show(*found) : "no value") +
                                     ", expected " + (expected ? show(*expected) : "none"));
}

// ---- view

ViewDriver::ViewDriver(const kvs_state_api& api, kvs_state* state) : api_(api) {
  expect_call("view_open", KVS_OK, api_.view_open, state, &view_);
}

ViewDriver::ViewDriver(StateDriver& state) : ViewDriver(state.api(), state.handle()) {}

std::optional<std::string> ViewDriver::get(const std::string& key, uint32_t table) {
  Delivered value;
  const kvs_slice k = sdk::slice(key);
  kvs_error err = sdk::make_error();
  const kvs_status status = api_.view_get(view_, table, &k, deliver, &value, &err);
  const bool absent = status == KVS_E_NOT_FOUND;
  if (status != KVS_OK && !absent)
    expect_ok("view_get(" + show(key) + ")", status, message_of(err));
  KIT_REQUIRE(value.calls == (absent ? 0 : 1),
              "view_get(" + show(key) + ") returned " + status_name(status) + " after " +
                  show(value.calls) + " calls of the sink, expected " + (absent ? "0" : "1"));
  if (absent) return std::nullopt;
  return std::move(value.bytes);
}

Pairs ViewDriver::scan(const Scan& scan) {
  return IterDriver(api_, view_, scan).rest();
}

kvs_log_id ViewDriver::applied(std::string* meta) {
  kvs_log_id at{};
  Delivered blob;
  expect_call("view_applied", KVS_OK, api_.view_applied, view_, &at, deliver, &blob);
  KIT_REQUIRE(blob.calls <= 1, "view_applied called its sink " + show(blob.calls) +
                                   " times, expected the whole blob in one call");
  if (meta != nullptr) *meta = std::move(blob.bytes);
  return at;
}

void ViewDriver::expect_get(const std::string& key, const std::optional<std::string>& value,
                            uint32_t table) {
  expect_value("view_get(" + show(key) + ") in table " + show(table), get(key, table), value);
}

void ViewDriver::expect_scan(const StateModel& model, const Scan& options) {
  const Step step(describe(options));
  expect_pairs(scan(options), expected_pairs(model, options));
}

void ViewDriver::expect_contents(const StateModel& model) {
  expect_no_difference(difference(model, contents()));
}

StateModel ViewDriver::contents() {
  StateModel found;
  found.applied = applied(&found.meta);
  for (uint32_t table = 0; table < KVS_STATE_TABLES; ++table) {
    const Pairs pairs = scan({.table = table});
    for (size_t i = 0; i < pairs.size(); ++i) {
      KIT_REQUIRE(i == 0 || pairs[i - 1].first < pairs[i].first,
                  "iter_next delivered the key " + show(pairs[i].first) + " after " +
                      show(pairs[i - 1].first) + ", expected ascending unsigned bytes");
      found.tables[table].insert(found.tables[table].end(), pairs[i]);
    }
    if (const Pairs backward = scan({.table = table, .reverse = true, .cap = 7});
        !std::equal(backward.begin(), backward.end(), pairs.rbegin(), pairs.rend())) {
      const Step step("a REVERSE iterator over table " + show(table) +
                      ", compared with a forward one");
      expect_pairs(backward, {pairs.rbegin(), pairs.rend()});
    }
    if (has_heads(api_)) IterDriver(api_, view_, {.table = table}).expect_heads(pairs);
    for (size_t i = 0; i < pairs.size(); i += 1 + pairs.size() / 50) {
      expect_get(pairs[i].first, pairs[i].second, table);
    }
  }
  return found;
}

// ---- iterator

IterDriver::IterDriver(const kvs_state_api& api, kvs_view* view, const Scan& scan)
    : api_(api), scan_(scan) {
  kvs_iter_options options{};
  options.struct_size = sizeof options;
  options.flags =
      flag_if(scan.reverse, KVS_ITER_REVERSE) | flag_if(scan.keys_only, KVS_ITER_KEYS_ONLY);
  options.table = scan.table;
  // The bounds are only borrowed: these copies are freed before the iterator is used.
  const std::string lower = scan.lower, upper = scan.upper;
  options.lower = sdk::slice(lower);
  options.upper = sdk::slice(upper);
  expect_call("iter_open", KVS_OK, api_.iter_open, view, &options, &iter_);
}

bool IterDriver::next(Pairs* out) {
  std::vector<kvs_pair> pairs(scan_.cap);
  uint32_t n = 12345;
  kvs_error err = sdk::make_error();
  const kvs_status status =
      api_.iter_next(iter_, pairs.data(), scan_.cap, scan_.bytes_max, &n, &err);
  if (status == KVS_E_END) {
    KIT_REQUIRE(n == 0, "iter_next returned END but did not set *n to 0");
    return false;
  }
  expect_ok("iter_next", status, message_of(err));
  KIT_REQUIRE(n >= 1 && n <= scan_.cap,
              "iter_next returned OK with " + show(n) + " pairs, expected 1 to " + show(scan_.cap));
  uint64_t bytes = 0;
  for (uint32_t i = 0; i < n; ++i) {
    bytes += pairs[i].key.len + pairs[i].value.len;
    out->emplace_back(sdk::view(pairs[i].key), sdk::view(pairs[i].value));
  }
  KIT_REQUIRE(n == 1 || bytes <= scan_.bytes_max,
              "iter_next delivered " + show(n) + " pairs with " + show(bytes) +
                  " bytes, but bytes_max is " + show(scan_.bytes_max));
  return true;
}

void IterDriver::seek(const std::string& key) {
  const kvs_slice k = sdk::slice(key);
  expect_call("iter_seek(" + show(key) + ")", KVS_OK, api_.iter_seek, iter_, &k);
}

Pairs IterDriver::rest() {
  Pairs out;
  while (next(&out)) {
    KIT_REQUIRE(out.size() <= kPairsMax, "iter_next delivered more pairs than were ever written");
  }
  KIT_REQUIRE(!next(&out), "iter_next delivered pairs after it had returned END");
  return out;
}

void IterDriver::expect_heads(const Pairs& pairs) {
  std::vector<kvs_head> heads(scan_.cap);
  uint32_t n = 0;
  for (auto pair = pairs.begin(); pair != pairs.end();) {
    expect_call("iter_next_heads", KVS_OK, api_.iter_next_heads, iter_, heads.data(), scan_.cap,
                scan_.bytes_max, &n);
    KIT_REQUIRE(n >= 1 && n <= scan_.cap && n <= pairs.end() - pair,
                "iter_next_heads returned OK with " + show(n) + " heads");
    for (uint32_t i = 0; i < n; ++i, ++pair) {
      const bool is_same_key = sdk::view(heads[i].key) == pair->first;
      const std::string wrong = is_same_key ? head_mismatch(&heads[i], pair->second) : "other key";
      KIT_REQUIRE(wrong.empty(),
                  "iter_next_heads differs from iter_next at " + show(pair->first) + ": " + wrong);
    }
  }
  expect_call("iter_next_heads at the end", KVS_E_END, api_.iter_next_heads, iter_, heads.data(),
              scan_.cap, scan_.bytes_max, &n);
}

// ---- state

kvs_status StateDriver::write(const Batch& batch, std::string* message) {
  std::vector<kvs_kv_op> ops;
  for (const Op& op : batch.ops) {
    ops.push_back({op.kind, op.table, sdk::slice(op.key), sdk::slice(op.value)});
    if (!op.suffix || !has_heads(*api_)) continue;
    ops.back().value.len -= op.suffix->bytes;
    ops.push_back({KVS_KV_APPEND_STORED, op.suffix->table, sdk::slice(op.suffix->key), {}});
  }
  const kvs_applied applied{sizeof applied, 0, batch.at, sdk::slice(batch.meta)};
  kvs_kv_batch b{};
  b.struct_size = sizeof b;
  b.flags = flag_if(batch.sync, KVS_KV_SYNC) | batch.other_flags;
  b.ops = ops.data();
  b.op_count = ops.size();
  b.applied = &applied;
  kvs_error err = sdk::make_error();
  const kvs_status status = api_->write(handle_, &b, &err);
  if (status != KVS_OK) expect_valid_error(err, status);
  if (message != nullptr) *message = message_of(err);
  return status;
}

void StateDriver::apply(const Batch& batch) {
  std::string message;
  const kvs_status status = write(batch, &message);
  if (status != KVS_OK) expect_ok(describe(batch), status, message);
}

kvs_log_id StateDriver::sync() {
  kvs_log_id durable{};
  expect_call("sync", KVS_OK, api_->sync, handle_, &durable);
  return durable;
}

StateModel StateDriver::contents() {
  return ViewDriver(*api_, handle_).contents();
}

std::vector<std::optional<std::string>> StateDriver::get_many(const std::vector<std::string>& keys,
                                                              uint32_t table) {
  std::vector<kvs_slice> slices;
  for (const std::string& key : keys) slices.push_back(sdk::slice(key));
  std::vector<std::optional<std::string>> out;
  kvs_error err = sdk::make_error();
  const kvs_status status =
      api_->get_many(handle_, table, slices.data(), static_cast<uint32_t>(slices.size()),
                     collect_found, &out, &err);
  if (status != KVS_E_CONFLICT) expect_ok("get_many", status, message_of(err));
  KIT_REQUIRE(
      status == KVS_OK && out.size() == keys.size(),
      "get_many of " + show(keys.size()) + " keys did not call the sink once for each, in order");
  if (has_heads(*api_)) expect_heads(*api_, handle_, table, slices, out);
  return out;
}

// ---- restore

RestoreDriver::RestoreDriver(StateDriver& state) : api_(state.api()) {
  expect_call("restore_begin", KVS_OK, api_.restore_begin, state.handle(), &restore_);
}

RestoreDriver::~RestoreDriver() {
  abort();
}

void RestoreDriver::abort() {
  if (restore_ != nullptr) api_.restore_abort(restore_);
  restore_ = nullptr;
}

void RestoreDriver::put(uint32_t table, const Pairs& pairs) {
  std::vector<kvs_pair> out;
  for (const auto& [key, value] : pairs) out.push_back({sdk::slice(key), sdk::slice(value)});
  expect_call("restore_put", KVS_OK, api_.restore_put, restore_, table, out.data(),
              static_cast<uint32_t>(out.size()));
}

void RestoreDriver::put(const StateModel& content) {
  for (uint32_t table = 0; table < KVS_STATE_TABLES; ++table) {
    const auto& pairs = content.tables[table];
    if (!pairs.empty()) put(table, Pairs(pairs.begin(), pairs.end()));
  }
}

kvs_status RestoreDriver::commit(kvs_log_id at, const std::string& meta, std::string* message) {
  const kvs_applied applied{sizeof applied, 0, at, sdk::slice(meta)};
  kvs_restore* r = std::exchange(restore_, nullptr);
  kvs_error err = sdk::make_error();
  const kvs_status status = api_.restore_commit(r, &applied, &err);
  if (message != nullptr) *message = message_of(err);
  return status;
}

void RestoreDriver::finish(kvs_log_id at, const std::string& meta) {
  std::string message;
  const kvs_status status = commit(at, meta, &message);
  expect_ok("restore_commit at " + show(at), status, message);
}

// ---- mirrored

void MirroredState::apply(const Batch& batch) {
  driver.apply(batch);
  model.apply(batch);
}

void MirroredState::write(std::vector<Op> ops, bool sync, const std::string& meta) {
  const uint64_t term = std::max<uint64_t>(model.applied.term, 1);
  apply({std::move(ops), {term, model.applied.index + 1}, meta, sync});
}

void MirroredState::restore(const StateModel& content) {
  RestoreDriver staged(driver);
  staged.put(content);
  staged.finish(content.applied, content.meta);
  model = content;
}

void MirroredState::refuse(const Batch& batch, kvs_status expected) {
  allow_host_bug();
  std::string message;
  const kvs_status status = driver.write(batch, &message);
  expect_status(describe(batch), status, expected, message);
  const Step step("after the write was refused");
  check();
}

void MirroredState::check() {
  ViewDriver(driver).expect_contents(model);
}

void MirroredState::check_after_reopen() {
  check();
  driver.reopen();
  const Step step("after a clean close and open");
  check();
}

}  // namespace kvstore::check
