// A state of the plugin under test, driven through its table and mirrored in a model.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <kvstore/abi/state.h>

#include "instance.hpp"
#include "state_model.hpp"

namespace kvstore::check {

using Pairs = std::vector<std::pair<std::string, std::string>>;

struct Scan {
  uint32_t table = 0;
  std::string lower{};
  std::string upper{};
  bool reverse = false;
  bool keys_only = false;
  uint32_t cap = 100;
  uint64_t bytes_max = 1u << 20;
};

// "an iterator over table 0 from "a", in reverse"
std::string describe(const Scan& scan);
// Returns the pairs that the iterator must deliver, optionally after a seek.
Pairs expected_pairs(const StateModel& model, const Scan& scan,
                     const std::optional<std::string>& seek = std::nullopt);
// Requires equality, and names the first difference.
void expect_pairs(const Pairs& found, const Pairs& expected);
// `call` has returned `found`.  nullopt means that the key is absent.
void expect_value(const std::string& call, const std::optional<std::string>& found,
                  const std::optional<std::string>& expected);

// True if the plugin has the functions for heads, and so accepts APPEND_STORED.
inline bool has_heads(const kvs_state_api& api) {
  return KVS_HAS(&api, get_heads) && KVS_HAS(&api, iter_next_heads);
}

class StateDriver;

// A view that is closed on destruction.
class ViewDriver {
 public:
  ViewDriver(const kvs_state_api& api, kvs_state* state);
  explicit ViewDriver(StateDriver& state);
  ViewDriver(const ViewDriver&) = delete;
  ViewDriver& operator=(const ViewDriver&) = delete;
  ~ViewDriver() { api_.view_close(view_); }

  kvs_view* handle() { return view_; }
  std::optional<std::string> get(const std::string& key, uint32_t table = 0);
  Pairs scan(const Scan& scan);
  kvs_log_id applied(std::string* meta = nullptr);
  // Each requires the view to show what the model has.
  void expect_get(const std::string& key, const std::optional<std::string>& value,
                  uint32_t table = 0);
  void expect_scan(const StateModel& model, const Scan& scan);
  void expect_contents(const StateModel& model);
  // Returns all pairs. Fails the case if forward scans, reverse scans, heads and gets disagree.
  StateModel contents();

 private:
  const kvs_state_api& api_;
  kvs_view* view_ = nullptr;
};

// An iterator that is closed on destruction.
class IterDriver {
 public:
  IterDriver(const kvs_state_api& api, kvs_view* view, const Scan& scan);
  IterDriver(const IterDriver&) = delete;
  IterDriver& operator=(const IterDriver&) = delete;
  ~IterDriver() { api_.iter_close(iter_); }

  // Appends the next batch. Returns false at the end.
  bool next(Pairs* out);
  void seek(const std::string& key);
  Pairs rest();
  // Requires iter_next_heads to deliver the heads of exactly these pairs.
  void expect_heads(const Pairs& pairs);

 private:
  const kvs_state_api& api_;
  const Scan scan_;
  kvs_iter* iter_ = nullptr;
};

// Opens the state on construction and closes it on destruction.
class StateDriver : public InstanceDriver<kvs_state_api, kvs_state, open_state> {
 public:
  explicit StateDriver(Context& context, const std::string& dir = "state",
                       uint32_t flags = KVS_STORAGE_CREATE)
      : InstanceDriver(context, context.plugin.state, dir, flags) {}
  StateDriver(Context& context, kvs_state* state)
      : InstanceDriver(context, context.plugin.state, state) {}

  kvs_status write(const Batch& batch, std::string* message = nullptr);
  // Requires success.
  void apply(const Batch& batch);
  kvs_log_id sync();
  StateModel contents();
  std::vector<std::optional<std::string>> get_many(const std::vector<std::string>& keys,
                                                   uint32_t table = 0);
};

// A restore that is aborted on destruction unless committed.
class RestoreDriver {
 public:
  explicit RestoreDriver(StateDriver& state);
  RestoreDriver(const RestoreDriver&) = delete;
  RestoreDriver& operator=(const RestoreDriver&) = delete;
  ~RestoreDriver();

  void put(const StateModel& content);
  void put(uint32_t table, const Pairs& pairs);
  kvs_status commit(kvs_log_id at, const std::string& meta, std::string* message = nullptr);
  // Requires success.
  void finish(kvs_log_id at, const std::string& meta);
  void abort();

 private:
  const kvs_state_api& api_;
  kvs_restore* restore_ = nullptr;
};

// A driver and a model that do the same writes.
class MirroredState {
 public:
  explicit MirroredState(Context& context, const std::string& dir = "state")
      : driver(context, dir) {}
  MirroredState(Context& context, kvs_state* state) : driver(context, state) {}

  // Writes at the next index; requires success, applies to the model too.
  void write(std::vector<Op> ops, bool sync = false, const std::string& meta = {});
  void apply(const Batch& batch);
  // Replaces the whole state.
  void restore(const StateModel& content);
  // Requires the plugin to refuse with `status` and to change nothing.
  void refuse(const Batch& batch, kvs_status status);
  void check();
  void check_after_reopen();
  void check_durable_mark() {
    expect_equal("the mark that sync reported", driver.sync(), model.applied);
  }

  StateDriver driver;
  StateModel model;
};

}  // namespace kvstore::check
