// Resources shared by all gates of a process, so that using several gains a client nothing.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

#include "base/shared_value.hpp"
#include "node/ports.hpp"
#include "runtime/auth/authenticator.hpp"
#include "runtime/auth/login_thread.hpp"
#include "runtime/auth/password_attempts.hpp"
#include "runtime/auth/shared_budget.hpp"

namespace kvstore::node::runtime {

// Stop `login` before the gates.  [any-thread]
struct GateResources {
  // Limits on waiting requests.  They apply separately to requests without a usable credential,
  // with an unverified password, and with any other credential.  A request takes one unit, and one
  // more for each kUnitBytes that it holds.
  static constexpr uint64_t kUnitsMax = 4'096;
  static constexpr uint64_t kSourceUnitsMax = 512;  // per user, or per network without one
  static constexpr uint64_t kUnitBytes = 64 << 10;
  static constexpr uint64_t kBlockedThreadsMax = 8;  // in Gate::await()
  static constexpr uint64_t kSourceBlockedThreadsMax = 4;

  using Budgets = std::array<SharedBudget, 4>;
  static Budgets budgets(uint64_t all, uint64_t source) {
    // The last is for the first catch-up, before which there are no users to share it.
    return {{{all, source}, {all, source}, {all, source}, {all, all}}};
  }

  explicit GateResources(Clock* clock) : login([clock] { return clock->now_ms(); }) {
    set_home({});
  }

  // Only one thread may call it.
  void set_home(Home next) {
    if (next.rules == nullptr || (home.load() != nullptr && *home.load() == next)) return;
    home.store(std::make_shared<const Home>(std::move(next)));
    static std::atomic<uint64_t> last_serial{0};
    home_serial = ++last_serial;
  }

  SharedValue<Home> home;
  std::atomic<uint64_t> home_serial{0};  // changes after `home`, and is cheaper to read

  Budgets waiting = budgets(kUnitsMax, kSourceUnitsMax);
  Budgets blocked = budgets(kBlockedThreadsMax, kSourceBlockedThreadsMax);
  PasswordAttempts attempts;
  LoginThread login;
};

}  // namespace kvstore::node::runtime
