// Conversions between Poco's types and those of the library.
#pragma once

#include <algorithm>
#include <string>

#include <Poco/Net/NetException.h>
#include <Poco/Timespan.h>

#include "http.hpp"

namespace kvstore::client {

inline Poco::Timespan time_left(Deadline deadline) {
  const auto left =
      std::chrono::duration_cast<std::chrono::microseconds>(deadline - Clock::now()).count();
  return Poco::Timespan(std::max<int64_t>(left, 1000));
}

inline std::string describe(const Poco::Exception& e) {
  if (dynamic_cast<const Poco::TimeoutException*>(&e) != nullptr) return "timed out";
  if (dynamic_cast<const Poco::Net::ConnectionRefusedException*>(&e) != nullptr) {
    return "connection refused";
  }
  if (dynamic_cast<const Poco::Net::ConnectionResetException*>(&e) != nullptr) {
    return "connection reset by the server";
  }
  if (dynamic_cast<const Poco::Net::NoMessageException*>(&e) != nullptr) {
    return "connection closed without a response (is this the HTTP port?)";
  }
  const std::string text = e.displayText();
  return text.empty() ? e.name() : text;
}

}  // namespace kvstore::client
