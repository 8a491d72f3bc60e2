#include "host/daemon/notify.hpp"

#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <ctime>

#include <kvstore/sdk/text/ascii.hpp>

#include <nlohmann/json.hpp>
#include <pthread.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/log.hpp"

namespace kvstore::host {
namespace {

constexpr size_t kStatusBytesMax = 1'000;  // systemd ignores messages above 4 KiB
constexpr std::chrono::seconds kExtendInterval{1};
constexpr std::string_view kExtendMessage = "WATCHDOG=1\nEXTEND_TIMEOUT_USEC=90000000";
constexpr std::string_view kWatchdogLine = "WATCHDOG=1\n";

std::string_view variable(const char* name) {
  const char* value = std::getenv(name);
  return value != nullptr ? value : "";
}

std::chrono::nanoseconds read_clock(clockid_t clock) {
  timespec time{};
  clock_gettime(clock, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

}  // namespace

Notifier::Notifier() : address_(variable("NOTIFY_SOCKET")) {
  if (address_.empty()) return;
  if ((address_[0] == '/' || address_[0] == '@') &&
      address_.size() <= sizeof(sockaddr_un::sun_path))
    fd_ = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd_ < 0) {
    KVS_LOG(kWarn, "server", "cannot use NOTIFY_SOCKET={}: systemd gets no notifications",
            address_);
    return;
  }
  const timeval limit{1, 0};
  ::setsockopt(fd_, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  if (address_[0] == '@') address_[0] = '\0';  // an abstract address
  // The watchdog of a parent process is not this server's to reset.  See sd_watchdog_enabled(3).
  const std::string_view pid = variable("WATCHDOG_PID");
  if (!pid.empty() && sdk::parse_number<pid_t>(pid) != ::getpid()) return;
  if (const auto us = sdk::parse_number<int64_t>(variable("WATCHDOG_USEC")); us && *us > 0)
    watchdog_ = std::chrono::microseconds(*us);
}

Notifier::~Notifier() {
  if (enabled()) ::close(fd_);
}

void Notifier::send(std::string_view message) const {
  if (!enabled()) return;
  if (!watchdog_ && message.starts_with(kWatchdogLine)) message.remove_prefix(kWatchdogLine.size());
  sockaddr_un to{};
  to.sun_family = AF_UNIX;
  address_.copy(to.sun_path, sizeof to.sun_path);
  const auto to_bytes = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + address_.size());
  while (::sendto(fd_, message.data(), message.size(), MSG_NOSIGNAL,
                  reinterpret_cast<const sockaddr*>(&to), to_bytes) < 0) {
    if (errno == EINTR) continue;
    KVS_LOG(kWarn, "server", "cannot send {} to systemd: {}", message, std::strerror(errno));
    return;
  }
}

StartExtender::StartExtender(const Notifier& notifier) {
  clockid_t clock{};
  if (!notifier.enabled() || pthread_getcpuclockid(pthread_self(), &clock) != 0) return;
  thread_ = std::jthread([&notifier, clock, finished = finished_.get_future()] {
    std::chrono::nanoseconds before{};
    while (finished.wait_for(kExtendInterval) == std::future_status::timeout) {
      const std::chrono::nanoseconds used = read_clock(clock);
      if (used != before) notifier.send(kExtendMessage);
      before = used;
    }
  });
}

std::string status_line(const std::string& health_json) {
  const auto health = nlohmann::ordered_json::parse(health_json);
  std::string line = "STATUS=" + health.value("status", "") + ", " + health.value("role", "");
  for (const auto& [name, check] : health.at("checks").items()) {
    if (!check.value("ok", true)) line += "; " + name + ": " + check.value("message", "");
  }
  if (line.size() > kStatusBytesMax) line.resize(kStatusBytesMax);
  // A message may quote a peer.  A newline in it would start another notification.
  for (char& c : line) {
    if (c < ' ' || c > '~') c = '?';
  }
  return line;
}

}  // namespace kvstore::host
