#include "host/tls/registry.hpp"

#include <algorithm>

#include <sys/socket.h>

#include "base/log.hpp"

namespace kvstore::host::tls {
namespace {

int64_t valid_until(const Verdict& verdict) {
  return std::min(verdict.not_after, verdict.ca_not_after);
}

Verdict verify_der(const Context& context, Side side, const std::string& der) {
  const Certificates chain = from_der(der);
  if (chain.empty()) throw std::bad_alloc();  // it has been parsed before
  return context.verify(side, chain);
}

}  // namespace

bool Registry::Entry::add(const Context& context, Side side, const std::string& chain,
                          const Verdict& verdict) {
  KVS_ASSERT(!added_ && verdict.ok());
  const std::lock_guard lock(registry_->mutex_);
  if (registry_->context_.get() != &context) return false;
  const Group group{verdict.principal, valid_until(verdict), context.generation(), {}};
  group_ = registry_->groups_.try_emplace({side, chain}, group).first;
  group_->second.entries.insert(this);
  added_ = true;
  return true;
}

Registry::Entry::~Entry() {
  if (!added_) return;
  const std::lock_guard lock(registry_->mutex_);
  group_->second.entries.erase(this);
  if (group_->second.entries.empty()) registry_->groups_.erase(group_);
}

std::shared_ptr<const Context> Registry::context() const {
  const std::lock_guard lock(mutex_);
  return context_;
}

void Registry::set_context(std::shared_ptr<const Context> context) {
  const std::lock_guard lock(mutex_);
  if (groups_.empty()) enforced_generation_ = context->generation();
  context_.swap(context);
}

void Registry::end_invalid(int64_t now) {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<const Context> context = context_;
  std::vector<Key> due;
  for (const auto& [key, group] : groups_) {
    if (group.generation != context->generation() || group.valid_until <= now) due.push_back(key);
  }
  for (const Key& key : due) {
    lock.unlock();
    const Verdict verdict = verify_der(*context, key.first, key.second);
    lock.lock();
    const auto found = groups_.find(key);
    if (found == groups_.end()) continue;
    Group& group = found->second;
    group.generation = context->generation();
    group.valid_until = valid_until(verdict);
    if (verdict.ok()) continue;
    size_t count = 0;
    for (Entry* entry : group.entries) {
      if (entry->ended_.exchange(true)) continue;
      ::shutdown(entry->fd_, SHUT_RDWR);
      ++count;
    }
    if (count != 0) KVS_LOG(kWarn, "tls", "closing {} connections: {}", count, verdict.problem);
  }
  enforced_generation_ = context->generation();
}

std::vector<PeerCertificate> Registry::judge_peers(const Context& candidate) const {
  std::vector<std::pair<Key, std::string>> peers;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [key, group] : groups_) {
      if (key.first != Side::kClient) peers.emplace_back(key, group.principal);
    }
  }
  std::vector<PeerCertificate> judged;
  for (const auto& [key, principal] : peers) {
    const Verdict verdict = verify_der(candidate, key.first, key.second);
    judged.push_back({principal, key.first == Side::kDialledPeer, verdict.problem});
  }
  return judged;
}

}  // namespace kvstore::host::tls
