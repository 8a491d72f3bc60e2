// The boundary between a connection, which does the I/O, and the protocol spoken on it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "net/event_loop.hpp"
#include "net/transfer_timeout.hpp"

namespace kvstore::net {

class Service;

struct SessionContext {
  Service* service;
  size_t loop_index;
  std::string remote_address;  // "host:port"
  std::string principal;       // from the client's certificate
  bool is_encrypted;
  // Schedules a turn, for example because a handler has produced output.  Cheap to repeat.
  std::function<void()> wake;
};

// A protocol without I/O.  In each turn, the connection calls receive(), then send() if the socket
// has taken all earlier output, then state() and due_ns().  An exception closes the connection.
//
// The connection destroys the session when the client disconnects.  The destructor must cancel the
// calls that have not finished.
//
// Concurrency: runs on the event loop.
class Session {
 public:
  enum class State : uint8_t {
    kIdle,  // no call is in progress; the connection may be closed to admit another
    kBusy,
    kWatching,  // busy, but limited elsewhere, so it does not count towards max_connections
    kDone,      // send() has returned the last output; the connection delivers it and closes
  };

  virtual ~Session() = default;

  // Handles input, which may be empty, and expired timeouts.  Returns the number of bytes consumed.
  // The rest is passed again in the next turn.  The connection stops reading while more than
  // max_header_bytes remain.
  virtual size_t receive(std::string_view input, uint64_t now_ns) = 0;
  // Tells that the client has stopped sending.  The next receive() has all remaining input.
  virtual void end_input() {}
  // Moves pending output to `output`, which is empty.  From then on, the connection counts it
  // against the memory limit.  `timeout` limits its transfer; restart it for a new response.  Call
  // wake() if more output or unconsumed input can now be handled.
  virtual void send(std::string* output, TransferTimeout* timeout) = 0;
  // Stops accepting calls.  The session becomes kDone when those in progress have finished.
  virtual void stop() = 0;
  // The same, without waiting for a response from the client.
  virtual void stop_now() { stop(); }

  virtual State state() const = 0;
  // Returns the time of the next timeout, or kNever.
  virtual uint64_t due_ns() const = 0;
  // Returns true if the session continues after end_input().
  virtual bool outlives_input() const { return false; }
  // Returns true if the client may exceed the send timeout while memory is not short.
  virtual bool lets_client_pause() const { return state() == State::kBusy; }
  // Returns true if the client may still be sending when the session is done.
  virtual bool expects_input() const { return true; }
};

}  // namespace kvstore::net
