#include "server/clients.hpp"

namespace kvstore::http {

Clients::Counts Clients::enter(const std::string& address) {
  std::lock_guard lock(mutex_);
  shown_->set(++open_);
  return {open_, ++by_address_[address]};
}

void Clients::leave(const std::string& address, bool apart) {
  std::lock_guard lock(mutex_);
  if (!apart) shown_->set(--open_);
  const auto count = by_address_.find(address);
  if (--count->second == 0) by_address_.erase(count);
}

void Clients::set_streaming(bool apart) {
  std::lock_guard lock(mutex_);
  open_ += apart ? uint64_t{0} - 1 : 1;
  shown_->set(open_);
}

}  // namespace kvstore::http
