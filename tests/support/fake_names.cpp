#include "support/fake_names.hpp"

#include <condition_variable>
#include <map>
#include <mutex>
#include <thread>

#include <dlfcn.h>
#include <netdb.h>

namespace kvstore::test {
namespace {

struct State {
  std::mutex mutex;
  std::condition_variable changed;
  std::map<std::string, std::vector<std::string>> names;
  std::chrono::milliseconds delay{0};
  bool held = false;
  int begun = 0;
  int waiting = 0;
};

// Never destroyed: a lookup may outlive the test.
State& state() {
  static State* const state = new State;
  return *state;
}

int real_getaddrinfo(const char* host, const char* port, const addrinfo* hints, addrinfo** out) {
  static const auto next =
      reinterpret_cast<decltype(&::getaddrinfo)>(::dlsym(RTLD_NEXT, "getaddrinfo"));
  return next(host, port, hints, out);
}

// Looks up a fake name, waiting for any configured delay. Returns false for other names.
bool find(const std::string& host, std::vector<std::string>* addresses) {
  State& s = state();
  std::unique_lock lock(s.mutex);
  const auto known = s.names.find(host);
  if (known == s.names.end()) return false;
  *addresses = known->second;
  ++s.begun;
  ++s.waiting;
  const auto delay = s.delay;
  lock.unlock();
  std::this_thread::sleep_for(delay);
  lock.lock();
  s.changed.wait(lock, [&] { return !s.held; });
  --s.waiting;
  return true;
}

}  // namespace

FakeNames::FakeNames() {
  State& s = state();
  std::lock_guard lock(s.mutex);
  s.names.clear();
  s.delay = std::chrono::milliseconds(0);
  s.begun = 0;
}

FakeNames::~FakeNames() {
  release();
}

void FakeNames::set(const std::string& name, std::vector<std::string> addresses) {
  std::lock_guard lock(state().mutex);
  state().names[name] = std::move(addresses);
}

void FakeNames::delay(std::chrono::milliseconds time) {
  std::lock_guard lock(state().mutex);
  state().delay = time;
}

void FakeNames::hold() {
  std::lock_guard lock(state().mutex);
  state().held = true;
}

void FakeNames::release() {
  std::lock_guard lock(state().mutex);
  state().held = false;
  state().changed.notify_all();
}

int FakeNames::begun() const {
  std::lock_guard lock(state().mutex);
  return state().begun;
}

int FakeNames::waiting() const {
  std::lock_guard lock(state().mutex);
  return state().waiting;
}

}  // namespace kvstore::test

extern "C" int getaddrinfo(const char* host, const char* port, const addrinfo* hints,
                           addrinfo** out) {
  using kvstore::test::real_getaddrinfo;
  const bool only_numbers = hints != nullptr && (hints->ai_flags & AI_NUMERICHOST) != 0;
  std::vector<std::string> addresses;
  if (host == nullptr || only_numbers || !kvstore::test::find(host, &addresses)) {
    return real_getaddrinfo(host, port, hints, out);
  }
  addrinfo** last = out;
  for (const std::string& address : addresses) {
    const int error = real_getaddrinfo(address.c_str(), port, hints, last);
    if (error != 0) return error;
    while (*last != nullptr) last = &(*last)->ai_next;
  }
  return addresses.empty() ? EAI_NONAME : 0;
}
