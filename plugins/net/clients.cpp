#include "net/clients.hpp"

namespace kvstore::net {

Clients::Counts Clients::enter(const std::string& address) {
  std::lock_guard lock(mutex_);
  gauge_->set(++open_);
  return {open_, ++by_address_[address]};
}

void Clients::leave(const std::string& address, bool streaming) {
  std::lock_guard lock(mutex_);
  if (!streaming) gauge_->set(--open_);
  const auto count = by_address_.find(address);
  if (--count->second == 0) by_address_.erase(count);
}

void Clients::set_streaming(bool streaming) {
  std::lock_guard lock(mutex_);
  open_ += streaming ? uint64_t{0} - 1 : 1;
  gauge_->set(open_);
}

}  // namespace kvstore::net
