#include "runtime/audit/record.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "kv/range.hpp"
#include "node/verb_table.hpp"
#include "plugin/slice.hpp"
#include "runtime/audit/fields.hpp"
#include "runtime/audit/log.hpp"

namespace kvstore::node::runtime {
namespace {

constexpr size_t kAuditOpsMax = 16;
// The line of a refused request omits its keys and arguments if they are longer than this.
constexpr size_t kRefusalDetailBytesMax = 2 << 10;
// Enough for a typical line.
constexpr size_t kAuditLineBytes = 320;

struct ActionTraits {
  const char* name;
  uint8_t event;  // 0: recorded only if it is refused
};
// In the order of AuditAction.  An upload is recorded as the transaction that uses it.
constexpr ActionTraits kActionTraits[] = {{"txn", kAuditWrite},      {"read", kAuditRead},
                                          {"watch", kAuditRead},     {"upload", 0},
                                          {"snapshot", kAuditAdmin}, {"metrics", 0}};

// In the order of Verb::Audit.
constexpr uint8_t kVerbEvents[] = {0, kAuditRead, kAuditWrite, kAuditAuth, kAuditAdmin, kAuditRead};

bool is_refusal(Code code) {
  return code == Code::kUnauthenticated || code == Code::kDenied;
}

// API plugins read a key's metadata after a put, to fill in the response.
bool is_lookup_after_put(const kv::Op& previous, const kv::Op& op) {
  return previous.kind == kv::Op::Kind::kPut && op.kind == kv::Op::Kind::kGet &&
         op.flags == kv::kOpKeysOnly && op.range == previous.range;
}

bool changed_keys(const kvs_result& result) {
  return std::any_of(result.ops, result.ops + result.op_count, [](const kvs_op_result& op) {
    return op.count != 0 && kv::traits_of(static_cast<kv::Op::Kind>(op.kind)).writes;
  });
}

}  // namespace

struct AuditRecord::State {
  AuditLog* log = nullptr;
  std::chrono::steady_clock::time_point begin = std::chrono::steady_clock::now();
  uint8_t event = 0;
  bool is_verb = false;
  bool has_compares = false;
  bool is_admitted = false;
  bool is_finished = false;
  Code code = Code::kOk;  // with `reason`, the noted error
  Reason reason = Reason::kNone;
  Code would_refuse = Code::kOk;
  const char* via = nullptr;  // null: anonymous
  std::string user;
  std::string caller;        // further fields about it
  std::string reader;        // for Verb::Audit::kExport: the verb, the keyspace and the host
  std::string fields;        // the line so far; it ends with the arguments or the open list `ops`
  size_t details_begin = 0;  // their offset in `fields`
  size_t op_count = 0;       // including those that are omitted
  std::vector<std::string> further_ops;  // open lists of the omitted operations, for further lines
  size_t outcome_begin = 0;              // the offset in `fields` of what all lines end with
  std::optional<kv::KeyInterval> last_read;

  void start(AuditLog* to, Bytes api, const kvs_call& call, Bytes action) {
    log = to;
    fields.reserve(kAuditLineBytes);
    audit::add_text("from", plugin::to_bytes(call.remote_address), &fields);
    audit::add_text("api", api, &fields);
    if (call.keyspace.len != 0)
      audit::add_text("keyspace", plugin::to_bytes(call.keyspace), &fields);
    if (std::ranges::any_of(call.trace_id, [](uint8_t byte) { return byte != 0; }))
      fields += fmt::format(R"(,"trace":"{:02x}")", fmt::join(call.trace_id, ""));
    audit::add_text("do", action, &fields);
    details_begin = fields.size();
  }

  bool is_selected() const { return (log->options().events & event) != 0; }

  void add_op(const char* name, const kv::Range& range, uint64_t lease, bool is_else) {
    const bool is_first = op_count % kAuditOpsMax == 0;
    const bool is_omitted = ++op_count > kAuditOpsMax;
    if (is_omitted && !is_selected()) return;
    if (is_omitted && is_first) further_ops.emplace_back();
    std::string& out = is_omitted ? further_ops.back() : fields;
    out.append(is_first ? R"(,"ops":[{"op":")" : R"(,{"op":")").append(name) += '"';
    audit::add_range(range, log->options().hash_keys, &out);
    if (lease != 0) audit::add_number("lease", lease, &out);
    out.append(is_else ? R"(,"else":true})" : "}");
  }

  // Adds the operations that write, or the others.  `branch` is that of the outermost transaction.
  void add_ops(const kv::Txn& txn, bool writes, std::optional<bool> is_else) {
    for (const auto* ops : {&txn.then_ops, &txn.else_ops}) {
      const bool in_else = is_else.value_or(ops == &txn.else_ops);
      for (const kv::Op& op : *ops) {
        for (const kv::Txn& nested : op.nested) add_ops(nested, writes, in_else);
        if (op.kind == kv::Op::Kind::kTxn || kv::traits_of(op.kind).writes != writes) continue;
        if (&op != ops->data() && is_lookup_after_put(*(&op - 1), op)) continue;
        add_op(kv::traits_of(op.kind).name, op.range, op.lease, in_else);
      }
    }
    if (writes) return;
    for (const kv::Compare& compare : txn.compares)
      add_op("compare", compare.range, 0, is_else.value_or(false));
  }

  // Returns nothing if the line is not wanted.
  std::optional<AuditLog::Priority> priority(Code outcome) const {
    using Priority = AuditLog::Priority;
    const Priority limited = via == nullptr ? Priority::kAnonymousRefusal : Priority::kUserRefusal;
    if (!is_selected()) {
      const bool is_denied = is_refusal(outcome) || would_refuse != Code::kOk;
      if (is_denied && (log->options().events & kAuditDenied) != 0) return limited;
      return std::nullopt;
    }
    // Anyone can send malformed requests and failed logins, so these are limited too.
    const bool has_run = outcome == Code::kOk || outcome == Code::kNotFound ||
                         outcome == Code::kIndeterminate || outcome == Code::kTimeout;
    if (is_refusal(outcome) || (via == nullptr && !has_run)) return limited;
    return is_admitted ? Priority::kAdmitted : Priority::kNormal;
  }

  // Ends the request and appends the common fields.  Returns nothing if no line is to be written.
  std::optional<AuditLog::Priority> close(Code outcome) {
    if (std::exchange(is_finished, true)) return std::nullopt;
    if (!reader.empty() && outcome == Code::kOk && !is_selected() &&
        log->is_new_reader(reader + ' ' + user))
      event = kAuditAdmin;
    const std::optional<AuditLog::Priority> wanted = priority(outcome);
    if (!wanted) return wanted;
    if (op_count != 0) fields += ']';
    if (op_count > kAuditOpsMax) audit::add_number("omitted", op_count - kAuditOpsMax, &fields);
    if (outcome != Code::kOk && outcome != Code::kIndeterminate) further_ops.clear();
    if (*wanted < AuditLog::Priority::kNormal &&
        fields.size() - details_begin > kRefusalDetailBytesMax) {
      fields.resize(details_begin);
      fields += R"(,"cut":true)";
    }
    outcome_begin = fields.size();
    if (via != nullptr) {
      audit::add_text("user", user, &fields);
      audit::add_text("via", via, &fields);
    }
    fields += caller;
    audit::add_text("status", code_name(outcome), &fields);
    if (would_refuse != Code::kOk)
      audit::add_text("would_refuse", code_name(would_refuse), &fields);
    return wanted;
  }

  void write(AuditLog::Priority wanted) {
    const auto tenths = static_cast<uint64_t>((std::chrono::steady_clock::now() - begin) /
                                              std::chrono::microseconds(100));
    audit::add_number("ms", tenths / 10, &fields);
    fields.append(1, '.').push_back(static_cast<char>('0' + tenths % 10));
    log->add(fields, wanted);
    for (const std::string& ops : further_ops) {
      log->add(fields.substr(0, details_begin) + ops + R"(],"continued":true)" +
                   fields.substr(outcome_begin),
               wanted);
    }
  }
};

void AuditRecord::begin(AuditLog* log, Bytes api, const kvs_call& call, AuditAction action) {
  if (call.struct_size == 0) return;  // the plugin's own call
  const ActionTraits& traits = kActionTraits[static_cast<size_t>(action)];
  state_ = std::make_shared<State>();
  state_->start(log, api, call, traits.name);
  state_->event = traits.event;
}

void AuditRecord::begin(AuditLog* log, Bytes api, const kvs_call& call, Bytes verb, Bytes json) {
  if (call.struct_size == 0) return;
  state_ = std::make_shared<State>();
  state_->start(log, api, call, verb);
  const Verb& row = verb_named(verb);
  state_->event = kVerbEvents[static_cast<size_t>(row.audit)];
  state_->is_verb = true;
  if (row.audit == Verb::Audit::kExport) {
    const Bytes from = plugin::to_bytes(call.remote_address);
    state_->reader = fmt::format("{} {} {}", verb, plugin::to_bytes(call.keyspace),
                                 from.substr(0, from.rfind(':')));
  }
  audit::add_arguments(row.arguments, json, log->options().hash_keys, &state_->fields);
}

void AuditRecord::do_set_user(Bytes name, const char* via) const {
  state_->user = name;
  state_->via = via;
}

void AuditRecord::do_set_claimed_user(Bytes name) const {
  state_->caller.clear();
  audit::add_text("claimed_user", name, &state_->caller);
}

void AuditRecord::do_set_subject(Bytes issuer, Bytes subject, uint64_t id) const {
  state_->caller.clear();
  audit::add_text("issuer", issuer, &state_->caller);
  audit::add_text("subject", subject, &state_->caller);
  if (id != 0) audit::add_number("user_id", id, &state_->caller);
}

// Writes come first, so that reads cannot push them out of the line.
void AuditRecord::do_add(const kv::Txn& txn) const {
  state_->add_ops(txn, true, std::nullopt);
  if (state_->op_count == 0) state_->event = kAuditRead;
  state_->add_ops(txn, false, std::nullopt);
  state_->has_compares = !txn.compares.empty();
}

void AuditRecord::do_add(const kv::Range& range) const {
  kv::KeyInterval keys(range);
  const std::optional<kv::KeyInterval>& last = state_->last_read;
  if (last && keys.lower >= last->lower &&
      (last->upper.empty() || (!keys.upper.empty() && keys.upper <= last->upper))) {
    return;
  }
  state_->last_read = std::move(keys);
  state_->add_op("get", range, 0, false);
}

bool AuditRecord::do_is_full() const {
  return state_->op_count >= kAuditOpsMax && state_->is_selected();
}

AuditRecord AuditRecord::do_fork() const {
  AuditRecord next;
  next.state_ = std::make_shared<State>(*state_);
  State& s = *next.state_;
  s.fields.resize(s.details_begin);
  s.op_count = 0;
  s.further_ops.clear();
  s.last_read.reset();
  s.code = Code::kOk;
  s.reason = Reason::kNone;
  return next;
}

void AuditRecord::do_would_refuse(const Status& why) const {
  if (state_->would_refuse == Code::kOk) state_->would_refuse = why.code();
}

Status AuditRecord::do_admit() const {
  if (!state_->log->options().refuse_when_full || !state_->is_selected()) return Status();
  Status status = state_->log->check_room();
  state_->is_admitted = status.ok();
  // A request that is refused for lack of room gets no line.
  if (!status.ok()) state_->is_finished = true;
  return status;
}

void AuditRecord::do_note(const Status& status) const {
  if (state_->code != Code::kOk && (is_refusal(state_->code) || !is_refusal(status.code()))) return;
  state_->code = status.code();
  state_->reason = status.reason();
}

void AuditRecord::do_finish(const kvs_result& result) const {
  State& s = *state_;
  const auto code = static_cast<Code>(result.status);
  const std::optional<AuditLog::Priority> priority = s.close(code);
  if (!priority) return;
  audit::add_response(plugin::to_bytes(result.json), code == Code::kOk, &s.fields);
  // The revision in the result of a verb is only the newest one that this node knows.
  if (code == Code::kOk && !s.is_verb) {
    if (s.has_compares)
      s.fields += result.succeeded ? R"(,"branch":"then")" : R"(,"branch":"else")";
    if (result.replayed != 0) s.fields += R"(,"replayed":true)";
    audit::add_number(changed_keys(result) ? "revision" : "read_revision", result.revision,
                      &s.fields);
  }
  s.write(*priority);
}

void AuditRecord::do_finish(uint64_t revision) const {
  State& s = *state_;
  // Plugins open readers only to learn the revision or to check the caller.
  if (s.event == kAuditRead && !s.is_verb && s.op_count == 0 && s.code == Code::kOk) s.event = 0;
  const std::optional<AuditLog::Priority> priority = s.close(s.code);
  if (!priority) return;
  audit::add_response(reason_json(s.reason), false, &s.fields);
  if (revision != 0) audit::add_number("read_revision", revision, &s.fields);
  s.write(*priority);
}

}  // namespace kvstore::node::runtime
