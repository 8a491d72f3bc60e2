// Goal: a ticket works once, for a limited time, and their number is bounded.
// Method: calls Tickets with chosen times.
#include "tickets.hpp"

#include <vector>

#include <doctest/doctest.h>

namespace kvstore::http::tickets_test {
namespace {

TEST_CASE("tickets: a ticket returns its own holder, once") {
  Tickets tickets;
  const std::string first = tickets.issue({"user:a", ""}, 0);
  const std::string second = tickets.issue({"", "Bearer b"}, 0);
  for (const std::string& wrong :
       {std::string(), first.substr(1), first + "0", "x" + first.substr(1)})
    CHECK_FALSE(tickets.redeem(wrong, 0).has_value());
  CHECK(tickets.redeem(second, 0).value().credential == "Bearer b");
  CHECK_FALSE(tickets.redeem(second, 0).has_value());
  CHECK(tickets.redeem(first, 0).value().principal == "user:a");
}

TEST_CASE("tickets: a ticket expires") {
  Tickets tickets;
  const std::string first = tickets.issue({}, 10), second = tickets.issue({}, 11);
  CHECK_FALSE(tickets.redeem(first, 10 + Tickets::kTtlMs).has_value());
  CHECK(tickets.redeem(second, 10 + Tickets::kTtlMs).has_value());
}

TEST_CASE("tickets: at the limit, a new ticket replaces the oldest") {
  Tickets tickets;
  std::vector<std::string> all;
  while (all.size() <= Tickets::kTicketsMax) all.push_back(tickets.issue({}, 0));
  for (size_t i = 0; i < all.size(); ++i) CHECK(tickets.redeem(all[i], 0).has_value() == (i != 0));
}

TEST_CASE("tickets: one holder cannot displace the tickets of another") {
  Tickets tickets;
  const std::string other = tickets.issue({"user:a", ""}, 0);
  for (size_t i = 0; i < 2 * Tickets::kTicketsMax; ++i) tickets.issue({"user:b", ""}, 0);
  CHECK(tickets.redeem(other, 0).has_value());
}

}  // namespace
}  // namespace kvstore::http::tickets_test
