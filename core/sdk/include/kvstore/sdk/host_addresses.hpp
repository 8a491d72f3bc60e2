// Host names to socket addresses, without waiting for a dead name server.
//
// getaddrinfo() cannot be interrupted or given a deadline, so it runs on its own thread and callers
// wait for it with a timeout.
#pragma once

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <memory>
#include <mutex>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include <netdb.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

namespace kvstore::sdk {

struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t bytes = 0;

  const sockaddr* get() const noexcept { return reinterpret_cast<const sockaddr*>(&storage); }
  friend bool operator==(const SocketAddress& a, const SocketAddress& b) noexcept {
    return a.bytes == b.bytes && std::memcmp(&a.storage, &b.storage, a.bytes) == 0;
  }
};

// A single lookup.  Its thread may outlive all waiters and accesses only this object.
class NameLookup {
 public:
  static std::shared_ptr<NameLookup> start(const std::string& host, uint16_t port) {
    auto lookup = std::make_shared<NameLookup>();
    // An IP address needs no name server.
    if (lookup->run(host, port, AI_NUMERICHOST)) return lookup;
    try {
      std::thread([lookup, host, port] { lookup->run(host, port, 0); }).detach();
    } catch (const std::system_error& e) {
      lookup->error_ = std::string("cannot start the lookup thread: ") + e.what();
      lookup->end();
    }
    return lookup;
  }

  NameLookup() : done_fd_(::eventfd(0, EFD_CLOEXEC)) {}
  ~NameLookup() {
    if (done_fd_ >= 0) ::close(done_fd_);
  }
  NameLookup(const NameLookup&) = delete;
  NameLookup& operator=(const NameLookup&) = delete;

  // Returns when the lookup ends, `limit` elapses or `wake_fd` becomes readable.
  void wait(std::chrono::milliseconds limit, int wake_fd) const {
    // poll() ignores a descriptor of -1.
    pollfd polled[2] = {{done_fd_, POLLIN, 0}, {wake_fd, POLLIN, 0}};
    const int timeout_ms = static_cast<int>(std::clamp<int64_t>(limit.count(), 0, 86'400'000));
    while (!has_ended() && ::poll(polled, 2, timeout_ms) < 0 && errno == EINTR) {
    }
  }
  bool has_ended() const noexcept { return ended_.load(std::memory_order_acquire); }

  // The result of the lookup.  Requires has_ended().
  const std::vector<SocketAddress>& addresses() const noexcept { return addresses_; }
  const std::string& error() const noexcept { return error_; }

 private:
  // False when `host` is a name and only IP addresses were asked for.
  bool run(const std::string& host, uint16_t port, int flags) {
    addrinfo hints{};
    hints.ai_family = AF_UNSPEC;
    hints.ai_socktype = SOCK_STREAM;
    hints.ai_flags = AI_NUMERICSERV | flags;
    addrinfo* found = nullptr;
    const int rc = ::getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &found);
    if (rc == EAI_NONAME && flags != 0) return false;
    if (rc != 0) {
      error_ = rc == EAI_SYSTEM ? std::strerror(errno) : ::gai_strerror(rc);
    } else {
      for (const addrinfo* at = found; at != nullptr; at = at->ai_next) {
        SocketAddress address;
        std::memcpy(&address.storage, at->ai_addr, at->ai_addrlen);
        address.bytes = at->ai_addrlen;
        addresses_.push_back(address);
      }
      ::freeaddrinfo(found);
    }
    end();
    return true;
  }

  void end() noexcept {
    ended_.store(true, std::memory_order_release);
    const uint64_t one = 1;
    [[maybe_unused]] const ssize_t n = ::write(done_fd_, &one, sizeof one);
  }

  const int done_fd_;
  std::atomic<bool> ended_{false};
  std::vector<SocketAddress> addresses_;  // written before ended_
  std::string error_;
};

// The addresses of a host name.  Every find() resolves the name again.  If the name server does not
// respond, the last successful result is used.
//
// Concurrency: [any-thread].  At most one lookup runs at a time.
class HostAddresses {
 public:
  // How long find() waits for the name server when it has cached addresses.
  static constexpr std::chrono::milliseconds kRefreshTimeout{200};

  HostAddresses(std::string host, uint16_t port) : host_(std::move(host)), port_(port) {}

  struct Found {
    std::vector<SocketAddress> addresses;  // the preferred one first
    std::string error;                     // set if `addresses` is empty
    bool is_pending = false;               // the name server has not answered yet
  };
  // Waits for at most `limit`, or until `wake_fd` (-1: none) becomes readable.
  Found find(std::chrono::milliseconds limit, int wake_fd = -1) {
    std::shared_ptr<NameLookup> lookup;
    {
      std::lock_guard lock(mutex_);
      if (lookup_ != nullptr) take_result();
      if (lookup_ == nullptr) lookup_ = NameLookup::start(host_, port_);
      lookup = lookup_;
      if (!known_.empty()) limit = std::min(limit, kRefreshTimeout);
    }
    lookup->wait(limit, wake_fd);
    std::lock_guard lock(mutex_);
    if (lookup_ == lookup) take_result();
    if (!known_.empty()) return {known_, {}, false};
    const bool pending = !lookup->has_ended();
    const std::string why = pending ? "the name server does not answer" : lookup->error();
    return {{}, "cannot resolve '" + host_ + "': " + why, pending};
  }

  // Puts `address` first in future results.  Call it for an address that worked.
  void prefer(const SocketAddress& address) {
    std::lock_guard lock(mutex_);
    preferred_ = address;
    sort();
  }

 private:
  // Collects the result of lookup_ if it has ended.  Requires mutex_.
  void take_result() {
    if (!lookup_->has_ended()) return;
    if (!lookup_->addresses().empty()) known_ = lookup_->addresses();
    lookup_.reset();
    sort();
  }
  void sort() {
    const auto at = std::find(known_.begin(), known_.end(), preferred_);
    if (at != known_.end()) std::rotate(known_.begin(), at, at + 1);
  }

  const std::string host_;
  const uint16_t port_;
  std::mutex mutex_;
  std::shared_ptr<NameLookup> lookup_;  // in progress
  std::vector<SocketAddress> known_;
  SocketAddress preferred_;
};

}  // namespace kvstore::sdk
