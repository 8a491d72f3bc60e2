// A non-blocking client: a bounded queue served by a pool of threads, each with its own Client.
//
//   auto client = AsyncClient::create({});
//   std::future<Result<PutResult>> put = client->put("k", "v");
//   auto refused = client->submit_then([](Client& c) { return c.get("k"); },
//                                      [](Result<GetResult> got) { ... });
//
// Ordering: calls start in submission order but run concurrently.  If a read must see a write, wait
// for the write before submitting the read.
//
// Limits:
// - At most `threads` calls run and `queue_max` calls wait.  Further calls fail immediately with
//   kOverloaded.
// - A call that stays queued past ClientOptions::timeout or its deadline is not sent.  It fails
//   with kUnreachable, code "timeout".
// - The timeout restarts when the call leaves the queue.
//
// Callbacks run exactly once per accepted call, and never inside submit_then().  They run on a pool
// thread and occupy it until they return.  Callbacks of calls cancelled by the destructor run on
// the destructor's thread.  Callbacks may submit further calls.  They must not throw or destroy the
// AsyncClient.
//
// Threads: all functions except the destructor are thread-safe.
#pragma once

#include <cstddef>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

#include <kvstore/client/client.hpp>

namespace kvstore::client {

struct AsyncOptions {
  ClientOptions client;
  size_t threads = 4;       // 1..256; also the number of connections per server
  size_t queue_max = 1024;  // 1..1,000,000
};

class AsyncClient {
 public:
  // Validates the options and starts the threads.  Does not connect.  Errors: kInvalidArgument.
  static Result<AsyncClient> create(const AsyncOptions& options);

  AsyncClient(AsyncClient&&) noexcept;
  AsyncClient& operator=(AsyncClient&&) = delete;
  // Fails queued calls with kCancelled, and waits for running calls to finish or time out.
  ~AsyncClient();

  // Queues `call`, a copyable function that takes a Client& and returns a Result.  If it throws,
  // the future rethrows the exception.
  template <typename F>
  std::future<std::invoke_result_t<F&, Client&>> submit(F call, const CallLimits& limits = {}) {
    using Outcome = std::invoke_result_t<F&, Client&>;
    auto promise = std::make_shared<std::promise<Outcome>>();
    auto future = promise->get_future();
    auto refused = enqueue(
        [promise, call = std::move(call)](Client* client, const Error* error) mutable {
          try {
            promise->set_value(error != nullptr ? Outcome(*error) : call(*client));
          } catch (...) {
            promise->set_exception(std::current_exception());
          }
        },
        limits);
    if (refused) promise->set_value(Outcome(*refused));
    return future;
  }

  // Like submit(), but passes the result to `done`.  If the call is rejected, returns the error and
  // never calls `done`.
  template <typename F, typename D>
  std::optional<Error> submit_then(F call, D done, const CallLimits& limits = {}) {
    using Outcome = std::invoke_result_t<F&, Client&>;
    return enqueue(
        [call = std::move(call), done = std::move(done)](Client* client,
                                                         const Error* error) mutable {
          done(error != nullptr ? Outcome(*error) : call(*client));
        },
        limits);
  }

  // Shortcuts for the most common Client calls.
  std::future<Result<PutResult>> put(std::string key, std::string value, Condition condition = {},
                                     const CallLimits& limits = {});
  std::future<Result<GetResult>> get(std::string key, ReadOptions options = {},
                                     const CallLimits& limits = {});
  std::future<Result<DeleteResult>> del(std::string key, Condition condition = {},
                                        const CallLimits& limits = {});

 private:
  // Called once, with either a client or the error that prevents the call from running.
  using Task = std::function<void(Client* client, const Error* error)>;
  class Pool;

  explicit AsyncClient(std::unique_ptr<Pool> pool);
  std::optional<Error> enqueue(Task task, const CallLimits& limits);

  std::unique_ptr<Pool> pool_;
};

}  // namespace kvstore::client
