#include "runtime/load/request_meter.hpp"

#include <utility>

#include <fmt/format.h>

#include "kv/commands/txn_tree.hpp"
#include "plugin/slice.hpp"
#include "runtime/clock.hpp"

namespace kvstore::node::runtime {
namespace {

// So that a long download is visible before it ends.
constexpr uint64_t kInterimReportNs = 1'000'000'000;
// A list is charged while it is read.  Otherwise its client's other lists would pass meanwhile.
constexpr uint64_t kUnchargedBytesMax = 32 << 10;

}  // namespace

ClientName client_of(const kvs_call& call) {
  const Bytes principal = plugin::to_bytes(call.principal);
  Bytes host = plugin::to_bytes(call.remote_address);
  host = host.substr(0, host.rfind(':'));
  if (host.starts_with('[')) host = host.substr(1, host.find_first_of("%]") - 1);
  // An IPv6 socket shows an IPv4 client as "::ffff:10.0.0.1".
  if (host.starts_with("::ffff:")) host.remove_prefix(host.rfind(':') + 1);
  return {std::string(principal.substr(principal.find(':') + 1, kv::auth::kNameBytesMax)),
          std::string(host)};
}

RequestMeter::RequestMeter(LoadMonitor* monitor, const kvs_call& call, Bytes operation, Kind kind)
    : was_counted_(call.exempt == 2),
      kind_(kind == Kind::kLimited && call.exempt != 0 && !was_counted_ ? Kind::kExempt : kind),
      charged_operations_(kind == Kind::kLimited && call.exempt == 1 ? 0 : 1),
      phase_begin_ns_(boot_time_ns()),
      cost_{.queue_ns = call.queue_ns, .consensus_ns = call.consensus_ns},
      monitor_(monitor),
      source_{client_of(call), operation, {}} {}

Status RequestMeter::admit(const kv::auth::Rules& rules, Bytes user, uint64_t* retry_after_ms) {
  ClientName& client = source_.client;
  if (!user.empty()) client.user = user;
  if (kind_ != Kind::kFree) allowance_ = monitor_->limiter().find(client, rules, phase_begin_ns_);
  const uint64_t wait_ns = allowance_ != nullptr && kind_ == Kind::kLimited
                               ? allowance_->try_call(phase_begin_ns_, was_counted_ ? 0 : 1)
                               : 0;
  is_running_ = wait_ns == 0;
  if (is_running_) {
    if (allowance_ != nullptr) end_phase(&RequestCost::queue_ns);  // charges a write in advance
    return Status();
  }
  monitor_->add(source_, {.calls = 1, .refused = 1}, phase_begin_ns_);
  *retry_after_ms = wait_ns / 1'000'000 + 1;
  return {Code::kBusy,
          fmt::format("{} has exceeded its rate limit (load.limits): retry in {} ms",
                      client.user.empty() ? "this client" : "user '" + client.user + "'",
                      *retry_after_ms),
          Reason::kRateLimited};
}

void RequestMeter::describe(const kv::Txn& txn) {
  kv::for_each_op(txn, [this](const kv::Op& op) {
    add(0, op.range.key.size() + op.value.size() + op.upload_bytes);
    charged_bytes_ += op.upload_bytes;  // with its chunks
    if (kv::traits_of(op.kind).writes) describe(kv::traits_of(op.kind).name, op.range);
  });
  kv::for_each_op(txn, [this](const kv::Op& op) {
    if (op.kind == kv::Op::Kind::kGet) describe(source_.operation, op.range);
  });
  for (const kv::Compare& compare : txn.compares) {
    add(0, compare.value.size());
    describe(source_.operation, compare.range);
  }
}

void RequestMeter::add(uint64_t keys, uint64_t bytes) {
  cost_.keys += keys;
  cost_.bytes += bytes;
  if (is_running_ && allowance_ != nullptr && cost_.bytes - charged_bytes_ >= kUnchargedBytesMax)
    charge(boot_time_ns());
}

void RequestMeter::charge(uint64_t now_ns) {
  const uint64_t calls = operations_ - std::min(operations_, charged_operations_);
  if (allowance_ == nullptr || (cost_.bytes == charged_bytes_ && calls == 0)) return;
  charged_operations_ += calls;
  allowance_->charge(cost_.bytes - std::exchange(charged_bytes_, cost_.bytes), calls, now_ns);
}

void RequestMeter::end_phase(Phase phase) {
  const uint64_t now_ns = boot_time_ns();
  if (kind_ != Kind::kUntimed) cost_.*phase += now_ns - phase_begin_ns_;
  phase_begin_ns_ = now_ns;
  if (!is_running_) return;
  charge(now_ns);
  if (phase == &RequestCost::storage_ns && now_ns - reported_at_ns_ >= kInterimReportNs) report();
}

// A client that receives slowly causes no load, so that time is left out.
void RequestMeter::report() {
  const Usage all{1, cost_.bytes, cost_.total_ns() - cost_.sending_ns};
  const Usage before = std::exchange(reported_, all);
  reported_at_ns_ = phase_begin_ns_;
  monitor_->add(source_,
                {all.calls - before.calls, all.bytes - before.bytes, all.time_ns - before.time_ns},
                reported_at_ns_);
}

void RequestMeter::finish(Phase last) {
  end_phase(last);
  if (!std::exchange(is_running_, false)) return;
  report();
  monitor_->record_if_slow(source_, cost_, phase_begin_ns_);
}

void RequestMeter::finish(const ProposalOutcome& outcome) {
  bool follows_put = false;
  for (const kv::OpResult& op : outcome.result.ops) {
    // API plugins read a key's metadata after a put, to fill in the response.
    const bool is_lookup = follows_put && op.flags == kv::kOpKeysOnly && op.count == 1;
    follows_put = op.kind == kv::Op::Kind::kPut;
    if (is_lookup || op.kind == kv::Op::Kind::kTxn) continue;
    add(op.count, 0);
    add_operation();
    for (const kv::Item& item : op.items) add(0, item.key.size() + item.value.size());
  }
  cost_.storage_ns += outcome.apply_ns;
  phase_begin_ns_ += outcome.apply_ns;
  finish(&RequestCost::consensus_ns);
}

}  // namespace kvstore::node::runtime
