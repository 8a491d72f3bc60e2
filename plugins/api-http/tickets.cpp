#include "tickets.hpp"

#include <algorithm>
#include <cerrno>
#include <map>
#include <system_error>
#include <utility>

#include <Poco/DigestEngine.h>
#include <unistd.h>

namespace kvstore::http {
namespace {

// kvs_host.random_u64 is predictable, so it cannot make a secret.
std::string random_ticket() {
  Poco::DigestEngine::Digest bytes(24);
  if (::getentropy(bytes.data(), bytes.size()) != 0)
    throw std::system_error(errno, std::generic_category(), "getentropy");
  return Poco::DigestEngine::digestToHex(bytes);
}

// The time does not depend on where the two differ.
bool tickets_equal(std::string_view a, std::string_view b) {
  if (a.size() != b.size()) return false;
  int difference = 0;
  for (size_t i = 0; i < a.size(); ++i) difference |= a[i] ^ b[i];
  return difference == 0;
}

}  // namespace

std::string Tickets::issue(Holder holder, uint64_t now_ms) {
  std::string ticket = random_ticket();
  std::lock_guard lock(mutex_);
  expire(now_ms);
  if (entries_.size() == kTicketsMax) make_room();
  entries_.push_back({ticket, now_ms + kTtlMs, std::move(holder)});
  return ticket;
}

std::optional<Tickets::Holder> Tickets::redeem(std::string_view ticket, uint64_t now_ms) {
  std::lock_guard lock(mutex_);
  expire(now_ms);
  const auto found = std::find_if(entries_.begin(), entries_.end(), [&](const Entry& entry) {
    return tickets_equal(entry.ticket, ticket);
  });
  if (found == entries_.end()) return std::nullopt;
  Holder holder = std::move(found->holder);
  entries_.erase(found);
  return holder;
}

void Tickets::make_room() {
  std::map<std::string_view, size_t> counts;
  const auto count_of = [&counts](const Entry& entry) -> size_t& {
    const Holder& holder = entry.holder;
    return counts[holder.credential.empty() ? holder.principal : holder.credential];
  };
  for (const Entry& entry : entries_) ++count_of(entry);
  entries_.erase(std::ranges::max_element(entries_, {}, count_of));
}

void Tickets::expire(uint64_t now_ms) {
  std::erase_if(entries_, [now_ms](const Entry& entry) { return entry.expires_ms <= now_ms; });
}

}  // namespace kvstore::http
