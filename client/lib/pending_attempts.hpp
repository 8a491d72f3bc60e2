// The attempts of one call that have been sent, and whose responses have not begun.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "http.hpp"

namespace kvstore::client {

struct PendingAttempt {
  std::shared_ptr<Connection> connection;
  size_t index = 0;  // in the ConnectionList
  HttpRequest request;
  Deadline sent, ends;
};

class PendingAttempts {
 public:
  PendingAttempts() = default;
  PendingAttempts(const PendingAttempts&) = delete;
  PendingAttempts& operator=(const PendingAttempts&) = delete;
  // Closes their connections.
  ~PendingAttempts();

  size_t size() const { return attempts_.size(); }
  bool empty() const { return attempts_.empty(); }
  bool uses(const Connection& connection) const;
  void add(PendingAttempt attempt) { attempts_.push_back(std::move(attempt)); }
  void end_by(Deadline deadline);

  // Removes an attempt that has input, has run out of time or is cancelled.  Returns nullopt if
  // there is none by `until`.  Requires !empty().
  std::optional<PendingAttempt> take(Deadline until);

 private:
  std::vector<PendingAttempt> attempts_;
};

}  // namespace kvstore::client
