#include "api/engine/fake_engine.hpp"

#include <algorithm>

#include <kvstore/sdk/guard.hpp>

#include "api/engine/memory_machine.hpp"
#include "kv/read/reader.hpp"

namespace kvstore::check {

FakeEngine::FakeEngine() : table_(make_table()), machine_(std::make_unique<MemoryMachine>()) {
  Scripted status;
  status.json = R"({"cluster_id":"cluster-x","node":{"node_id":"node-x"},"term":7})";
  controls_["cluster.status"] = status;
  thread_ = std::thread([this] { run(); });
}

FakeEngine::~FakeEngine() {
  {
    std::lock_guard lock(mutex_);
    stop_ = true;
  }
  wake_.notify_all();
  thread_.join();
}

void FakeEngine::run() {
  std::unique_lock lock(mutex_);
  while (true) {
    auto found = queue_.end();
    wake_.wait(lock, [&] {
      found = std::find_if(queue_.begin(), queue_.end(),
                           [&](const Waiting& w) { return !w.more && (!held_ || w.at_any_time); });
      return stop_ || found != queue_.end();
    });
    if (stop_) return;
    Waiting next = std::move(*found);
    queue_.erase(found);
    completing_ = true;
    lock.unlock();
    next.complete();
    next = {};
    lock.lock();
    completing_ = false;
    wake_.notify_all();
  }
}

kvs_status FakeEngine::later(Waiting waiting, const kvs_call* call, kvs_error* err) {
  waiting.more = call != nullptr && (call->flags & KVS_CALL_MORE) != 0;
  std::lock_guard lock(mutex_);
  if (drained_) return sdk::fail(err, KVS_E_CLOSED, "the engine is drained");
  queue_.push_back(std::move(waiting));
  wake_.notify_all();
  return KVS_OK;
}

void FakeEngine::hold() {
  std::lock_guard lock(mutex_);
  held_ = true;
}

void FakeEngine::release() {
  std::lock_guard lock(mutex_);
  held_ = false;
  wake_.notify_all();
}

void FakeEngine::drain() {
  std::deque<Waiting> waiting;
  {
    std::unique_lock lock(mutex_);
    drained_ = true;
    waiting.swap(queue_);
    wake_.wait(lock, [this] { return !completing_; });
  }
  for (Waiting& w : waiting) w.cancel();
  watches.cancel_all();
}

size_t FakeEngine::held() const {
  std::lock_guard lock(mutex_);
  return queue_.size();
}

size_t FakeEngine::deferred() const {
  std::lock_guard lock(mutex_);
  return static_cast<size_t>(std::ranges::count(queue_, true, &Waiting::more));
}

void FakeEngine::intercept(Interceptor interceptor) {
  std::lock_guard lock(mutex_);
  interceptor_ = std::move(interceptor);
}

bool FakeEngine::ask(const DataCall& call, Scripted* answer) {
  std::unique_lock lock(mutex_);
  const Interceptor interceptor = interceptor_;
  lock.unlock();
  const std::optional<Scripted> scripted = interceptor ? interceptor(call) : std::nullopt;
  if (scripted) *answer = *scripted;
  return scripted.has_value();
}

void FakeEngine::script(Scripted answer) {
  std::lock_guard lock(mutex_);
  scripts_.push_back(std::move(answer));
}

bool FakeEngine::take_script(Scripted* answer) {
  std::lock_guard lock(mutex_);
  if (scripts_.empty()) return false;
  *answer = std::move(scripts_.front());
  scripts_.pop_front();
  return true;
}

void FakeEngine::set_control(const std::string& verb, Scripted answer) {
  std::lock_guard lock(mutex_);
  controls_[verb] = std::move(answer);
}

uint64_t FakeEngine::put(const std::string& key, std::string value) {
  kv::Op op;
  op.range.key = key;
  if (value.size() <= kv::kPartBytes) {
    op.value = std::move(value);
  } else {
    op.upload_id = ++last_upload_id_;
    op.upload_bytes = value.size();
    for (uint32_t part = 0; part * kv::kPartBytes < value.size(); ++part) {
      machine_->apply(
          kv::UploadPart{op.upload_id, part, value.substr(part * kv::kPartBytes, kv::kPartBytes)});
    }
  }
  const kv::CommandResult result = machine_->apply(kv::Txn{{}, {op}, {}});
  KVS_ASSERT(result.succeeded);
  return result.revision;
}

void FakeEngine::grant_lease(uint64_t id) {
  machine_->apply(kv::LeaseGrant{id, kv::kTtlMsMax});
}

bool FakeEngine::has(const std::string& key) const {
  return kv::read_item(*machine_->open_view(), 0, key, [](const auto&) { return true; }).ok();
}

std::string FakeEngine::value_of(const std::string& key) const {
  std::string value;
  const Status status = kv::read_value(*machine_->open_view(), 0, key, 0, UINT64_MAX,
                                       [&](Bytes piece) { value.append(piece); });
  KVS_ASSERT(status.ok() || status.code() == Code::kNotFound);
  return value;
}

std::map<std::string, std::string> FakeEngine::remembered_requests() const {
  std::lock_guard lock(mutex_);
  return requests_;
}

std::vector<FakeEngine::ControlCall> FakeEngine::control_calls() const {
  std::lock_guard lock(mutex_);
  return control_calls_;
}

kvs_call FakeEngine::last_call() const {
  std::lock_guard lock(mutex_);
  kvs_call call = last_call_;
  call.flags &= ~uint32_t{KVS_CALL_MORE};  // a batching hint, not part of the request
  return call;
}

void FakeEngine::called() {
  if (forbidden_) violation("a call after stop()");
}

void FakeEngine::may_block(const char* function) {
  if (std::this_thread::get_id() == thread_.get_id()) blocking_call_ = function;
}

void FakeEngine::violation(const std::string& what) {
  std::lock_guard lock(mutex_);
  violations_.append(what).append("; ");
}

std::string FakeEngine::violations() const {
  std::lock_guard lock(mutex_);
  return violations_;
}

}  // namespace kvstore::check
