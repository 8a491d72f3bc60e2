#include "undo_plan.hpp"

#include <algorithm>

#include "lib/lock_rules.hpp"
#include "run.hpp"
#include "scratch_value.hpp"

namespace kvstore::cli {
namespace {

// A group of writes fits in a transaction under the servers' default limits.
constexpr size_t kGroupKeysMax = 128;
constexpr uint64_t kGroupBytesMax = 512 << 10;
constexpr const char* kUnreadablePlan = "cannot read the temporary file";

// Iterates over a range at one revision.
class RangeCursor {
 public:
  RangeCursor(client::Client& client, const client::KeyRange& range, uint64_t revision)
      : client_(client), range_(range), revision_(revision) {}

  // Returns the current item, or null at the end.  It is valid until the next call.
  client::Result<const client::Item*> peek() {
    while (index_ == page_.items.size() && !is_last_page_) {
      auto next = client_.list_page(range_, at_revision(revision_), page_.cursor);
      if (!next) return next.error();
      page_ = std::move(*next);
      index_ = 0;
      is_last_page_ = page_.cursor.empty();
    }
    return index_ < page_.items.size() ? &page_.items[index_] : nullptr;
  }
  void advance() { ++index_; }

 private:
  client::Client& client_;
  const client::KeyRange& range_;
  const uint64_t revision_;
  client::ListPage page_;
  size_t index_ = 0;
  bool is_last_page_ = false;
};

bool is_lock_key(std::string_view key, uint64_t lease) {
  const size_t slash = key.rfind('/');
  return slash != std::string_view::npos && client::names_lease(key.substr(slash + 1), lease);
}

// Returns false if the key has changed or its lease has ended.
template <typename T>
client::Result<bool> was_written(const client::Result<T>& result) {
  if (result || result.error().kind == client::ErrorKind::kConditionFailed ||
      result.error().code == "lease_not_found")
    return result.ok();
  return result.error();
}

}  // namespace

struct UndoPlan::Header {
  uint64_t key_bytes = 0, value_bytes = 0;
  uint64_t old_mod_revision = 0;      // 0: delete the key
  uint64_t current_mod_revision = 0;  // 0: the key must not exist
  client::Lifetime lifetime{};
};

struct UndoPlan::Write {
  Header header;
  std::string key;
  uint64_t value_offset = 0;
};

UndoPlan::Failure UndoPlan::prepare(const client::KeyRange& range, const StepSink& on_step) {
  RangeCursor old_keys(client_, range, old_revision_),
      current_keys(client_, range, current_revision_);
  while (true) {
    const auto old = old_keys.peek();
    if (!old) return old.error();
    const auto current = current_keys.peek();
    if (!current) return current.error();
    UndoStep step{*old, *current};
    if (!step.old && !step.current) return std::nullopt;
    const int order = step.old && step.current ? step.old->key.compare(step.current->key) : 0;
    if (order < 0) step.current = nullptr;
    if (order > 0) step.old = nullptr;
    if (Failure failed = add(step, on_step)) return failed;
    if (step.old) old_keys.advance();
    if (step.current) current_keys.advance();
  }
}

UndoPlan::Failure UndoPlan::add(UndoStep step, const StepSink& on_step) {
  const client::Item absent;
  const client::Item& old = step.old ? *step.old : absent;
  const client::Item& current = step.current ? *step.current : absent;
  if (old.mod_revision == current.mod_revision) return std::nullopt;
  const bool looks_same = step.old && step.current && old.lease == current.lease &&
                          old.ttl == current.ttl && old.value_bytes == current.value_bytes &&
                          old.value == current.value;
  if (looks_same && !old.value_omitted) return std::nullopt;
  const auto reason = find_skip_reason(step);
  if (!reason) return reason.error();
  step.skip_reason = *reason;
  if (step.skip_reason.empty()) {
    const uint64_t begin = file_.bytes();
    const Header header{step.key().size(),
                        old.value_bytes,
                        old.mod_revision,
                        current.mod_revision,
                        {old.lease, old.ttl}};
    Status status = file_.append(
        std::string(reinterpret_cast<const char*>(&header), sizeof header) + step.key());
    if (!status.ok()) return local_error(status.message());
    if (Failure failed = append_value(client_, old, old_revision_, &file_)) return failed;
    const auto is_same = looks_same ? file_ends_with_value(current) : false;
    if (!is_same) return is_same.error();
    if (*is_same) {
      status = file_.truncate(begin);
      return status.ok() ? Failure() : local_error(status.message());
    }
  }
  on_step(step);
  return std::nullopt;
}

// An undo must neither take a lock from its holder, nor revive what has expired.
client::Result<std::string_view> UndoPlan::find_skip_reason(const UndoStep& step) {
  const uint64_t lease = step.old ? step.old->lease : 0;
  std::string_view reason;
  if (step.current && step.current->lease != 0 && step.current->lease != lease) {
    reason = "a client has attached it to a lease";
  } else if (lease != 0 && !step.current && is_lock_key(step.key(), lease)) {
    reason = "it is named like the key of a lock";
  } else if (lease != 0) {
    if (std::exchange(checked_lease_, lease) != lease) {
      const auto found = client_.get_lease(lease);
      if (found) {
        lease_problem_ = "";
      } else if (found.error().kind == client::ErrorKind::kNotFound) {
        lease_problem_ = "its lease has ended";
      } else if (found.error().kind == client::ErrorKind::kPermissionDenied) {
        lease_problem_ = "this user may not use its lease";
      } else {
        return found.error();
      }
    }
    reason = lease_problem_;
  } else if (step.old && step.old->ttl.count() != 0) {
    if (step.current && step.current->create_revision == step.old->create_revision) return reason;
    if (step.current && step.current->ttl.count() != 0)
      return std::string_view("a client has created it again with a TTL");
    const client::HistoryOptions since{.limit = 0,
                                       .revision = current_revision_,
                                       .from_revision = old_revision_ + 1,
                                       .keys_only = true};
    const auto read = client_.history(client::KeyRange::of_key(step.key()), since,
                                      [&](const client::Change& change) {
                                        if (change.expired) reason = "its TTL has ended";
                                        return !change.expired;
                                      });
    if (!read) return read.error();
  }
  return reason;
}

client::Result<bool> UndoPlan::file_ends_with_value(const client::Item& current) {
  const uint64_t begin = file_.bytes() - current.value_bytes;
  const auto compare = [&](uint64_t offset, std::string_view bytes) {
    return file_.matches(begin + offset, bytes);
  };
  const auto got = client_.get(current.key, at_revision(current_revision_), compare);
  if (!got && got.error().kind != client::ErrorKind::kCancelled) return got.error();
  return got.ok();
}

UndoPlan::Failure UndoPlan::apply(const OutcomeSink& on_outcome) {
  std::vector<Write> group;
  uint64_t group_begin = 0;
  for (uint64_t offset = 0; offset < file_.bytes();) {
    Write write;
    if (!file_.read(offset, &write.header, sizeof(Header))) return local_error(kUnreadablePlan);
    write.key.resize(write.header.key_bytes);
    if (!file_.read(offset + sizeof(Header), write.key.data(), write.key.size()))
      return local_error(kUnreadablePlan);
    write.value_offset = offset + sizeof(Header) + write.key.size();
    const uint64_t end = write.value_offset + write.header.value_bytes;
    if (group.size() == kGroupKeysMax || end - group_begin > kGroupBytesMax) {
      if (Failure failed = write_group(std::exchange(group, {}), on_outcome)) return failed;
      group_begin = offset;
    }
    group.push_back(std::move(write));
    offset = end;
  }
  return write_group(group, on_outcome);
}

// If the transaction has no effect, each key is tried alone, so that one does not block the others.
UndoPlan::Failure UndoPlan::write_group(const std::vector<Write>& writes,
                                        const OutcomeSink& on_outcome) {
  const auto together = writes.size() > 1 ? write_together(writes) : false;
  if (!together) return together.error();
  for (const Write& write : writes) {
    const auto is_written = *together ? true : write_alone(write);
    if (!is_written) return is_written.error();
    on_outcome(write.key, *is_written);
  }
  return std::nullopt;
}

client::Result<bool> UndoPlan::write_together(const std::vector<Write>& writes) {
  client::Txn txn;
  for (const auto& [header, key, value_offset] : writes) {
    std::string value(header.value_bytes, '\0');
    if (!file_.read(value_offset, value.data(), value.size())) return local_error(kUnreadablePlan);
    txn.compares.push_back(client::Compare::mod_revision(key, header.current_mod_revision));
    txn.then_ops.push_back(header.old_mod_revision == 0
                               ? client::Operation::del(key)
                               : client::Operation::put(key, std::move(value), header.lifetime));
  }
  const auto done = client_.txn(txn);
  if (done) return done->succeeded;
  // The server may have lower limits for transactions.
  const int status = done.error().http_status;
  return done.error().kind == client::ErrorKind::kRefused && (status == 400 || status == 413)
             ? false
             : was_written(done);
}

client::Result<bool> UndoPlan::write_alone(const Write& write) {
  const Header& header = write.header;
  client::Condition unchanged;
  unchanged.absent = header.current_mod_revision == 0;
  if (!unchanged.absent) unchanged.mod_revision = header.current_mod_revision;
  if (header.old_mod_revision == 0) return was_written(client_.del(write.key, unchanged));
  const auto read = [&](uint64_t offset, char* buffer, size_t capacity) {
    const size_t bytes = std::min<uint64_t>(capacity, header.value_bytes - offset);
    return file_.read(write.value_offset + offset, buffer, bytes) ? bytes : 0;
  };
  return was_written(client_.put(write.key, client::ValueSource{header.value_bytes, read},
                                 unchanged, header.lifetime));
}

}  // namespace kvstore::cli
