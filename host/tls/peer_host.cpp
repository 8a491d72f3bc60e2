#include "host/tls/peer_host.hpp"

#include <algorithm>
#include <chrono>
#include <future>
#include <map>
#include <mutex>
#include <thread>

#include <fmt/core.h>
#include <netdb.h>
#include <sys/socket.h>

#include "host/tls/identity.hpp"

namespace kvstore::host::tls {
namespace {

constexpr std::chrono::milliseconds kLookupWait{500};
constexpr std::chrono::seconds kLookupLifetime{60};
constexpr size_t kLookupsMax = 256;

struct SourceAddress {
  sockaddr_storage storage{};
  socklen_t size = sizeof storage;

  sockaddr* get() { return reinterpret_cast<sockaddr*>(&storage); }
};

// Returns the address in the form of a certificate: without a zone, and not mapped to IPv6.
std::string numeric_host(const sockaddr* address, socklen_t size) {
  char text[NI_MAXHOST] = "";
  ::getnameinfo(address, size, text, sizeof text, nullptr, 0, NI_NUMERICHOST);
  std::string host = text;
  if (host.find('.') < host.find('%')) host.erase(0, host.rfind(':') + 1);
  return host.substr(0, host.find('%'));
}

bool resolves_to(const std::string& name, const std::string& host) {
  const addrinfo hints{};
  addrinfo* found = nullptr;
  if (::getaddrinfo(name.c_str(), nullptr, &hints, &found) != 0) return false;
  bool is_found = false;
  for (const addrinfo* at = found; at != nullptr; at = at->ai_next)
    is_found = is_found || numeric_host(at->ai_addr, at->ai_addrlen) == host;
  ::freeaddrinfo(found);
  return is_found;
}

// Blocks.  Only a reverse lookup can match a wildcard.
bool has_name_of(const std::vector<std::string>& names, SourceAddress source) {
  const std::string host = numeric_host(source.get(), source.size);
  for (const std::string& name : names) {
    if (!name.starts_with("*.") && resolves_to(name, host)) return true;
  }
  char text[NI_MAXHOST] = "";
  if (::getnameinfo(source.get(), source.size, text, sizeof text, nullptr, 0, NI_NAMEREQD) != 0)
    return false;
  const std::string_view reverse = text;
  return std::ranges::any_of(names, [&](const std::string& name) {
    return name.starts_with("*.") ? reverse.ends_with(name.substr(1)) : reverse == name;
  });
}

// Runs has_name_of() on a thread of its own, because a lookup has no deadline.  Remembers matches.
class Lookups {
 public:
  bool matches(const std::vector<std::string>& names, SourceAddress source) {
    const std::shared_future<bool> result = find_or_start(names, source);
    return result.valid() && result.wait_for(kLookupWait) == std::future_status::ready &&
           result.get();
  }

 private:
  using Clock = std::chrono::steady_clock;
  struct Lookup {
    Clock::time_point start;
    std::shared_future<bool> result;
  };

  std::shared_future<bool> find_or_start(const std::vector<std::string>& names,
                                         SourceAddress source) {
    const std::lock_guard lock(mutex_);
    std::erase_if(all_, [](const auto& entry) {
      const Lookup& one = entry.second;
      return one.result.wait_for(Clock::duration::zero()) == std::future_status::ready &&
             (!one.result.get() || Clock::now() > one.start + kLookupLifetime);
    });
    const std::pair key(numeric_host(source.get(), source.size), names);
    if (const auto found = all_.find(key); found != all_.end()) return found->second.result;
    if (all_.size() == kLookupsMax) return {};
    std::packaged_task<bool()> task([names, source] { return has_name_of(names, source); });
    const std::shared_future<bool> result = task.get_future();
    std::thread(std::move(task)).detach();
    all_[key] = {Clock::now(), result};
    return result;
  }

  std::mutex mutex_;
  std::map<std::pair<std::string, std::vector<std::string>>, Lookup> all_;
};

}  // namespace

Status check_dialled_host(X509* certificate, const std::string& host) {
  if (is_for_host(certificate, host.substr(0, host.find('%')))) return Status();
  return {Code::kUnauthenticated,
          fmt::format("the certificate is not valid for {}: issue one with that name, or set "
                      "tls.verify_peer_hosts=off on all nodes",
                      host)};
}

Status check_source_host(X509* certificate, int fd) {
  const Owned<GENERAL_NAMES> alternative(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::vector<std::string> names;
  bool has_address = false;
  for (int i = 0; i < sk_GENERAL_NAME_num(alternative.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(alternative.get(), i);
    has_address = has_address || name->type == GEN_IPADD;
    if (name->type == GEN_DNS) names.push_back(text_of(name->d.dNSName));
  }
  if (names.empty() && !has_address) return Status();
  SourceAddress source;
  if (::getpeername(fd, source.get(), &source.size) != 0)
    return {Code::kUnauthenticated, "the address of the other side is unknown"};
  const std::string host = numeric_host(source.get(), source.size);
  static Lookups lookups;
  if (is_for_host(certificate, host) || (!names.empty() && lookups.matches(names, source)))
    return Status();
  return {Code::kUnauthenticated,
          fmt::format("the certificate has no name for {}, from which it came: issue one with that "
                      "address, or set tls.verify_peer_hosts=outgoing "
                      "(--peer-skip-client-san-verification in kvstore-etcd)",
                      host)};
}

}  // namespace kvstore::host::tls
