// The rules that the library's locks share with the commands lock, elect and undo.
#pragma once

#include <charconv>
#include <iterator>
#include <string>
#include <string_view>

#include <kvstore/client/client.hpp>

namespace kvstore::client {

// Returns true if `text` can be the LEASE of a key NAME/LEASE.  etcd's clients use hexadecimal.
inline bool names_lease(std::string_view text, uint64_t lease) {
  char digits[16];
  const std::string hex(digits, std::to_chars(digits, std::end(digits), lease, 16).ptr);
  return text == std::to_string(lease) || text == hex;
}

inline bool is_temporary_failure(const Error& error) {
  return error.kind == ErrorKind::kUnreachable || error.kind == ErrorKind::kNoLeader;
}

Error lock_lost(const LockContender& holder);
// Returns true if `item` is the key of this holder, with its lease.
bool is_own(const LockContender& held, const Item& item);
// Returns a value once the key of a held lock has been deleted or detached from its lease.
Result<bool> await_removal(Client& client, const LockContender& held);

}  // namespace kvstore::client
