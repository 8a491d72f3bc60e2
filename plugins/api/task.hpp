// The return type of coroutines.
#pragma once

#include <coroutine>
#include <exception>
#include <optional>
#include <utility>
#include <vector>

namespace kvstore::api {

template <typename T>
struct TaskResult {
  void return_value(T result) { value.emplace(std::move(result)); }
  T take() { return std::move(*value); }
  std::optional<T> value;
};

template <>
struct TaskResult<void> {
  void return_void() {}
  void take() {}
};

// A coroutine that starts immediately and runs on one event loop.  Await it exactly once before it
// is destroyed; that returns its result or throws its exception.  Its reference parameters must
// stay valid until then.
//
// gcc 12 destroys some temporaries of a co_await expression twice (gcc bug 99576).  Therefore:
// * Write `co_await f(...);` and `T x = co_await f(...);` as statements of their own.
// * Pass named variables, not braced lists or lambdas that capture by value.
template <typename T = void>
class [[nodiscard]] Task {
 public:
  struct promise_type;
  using Handle = std::coroutine_handle<promise_type>;

  struct ResumeCaller : std::suspend_always {
    std::coroutine_handle<> await_suspend(Handle self) noexcept { return self.promise().caller; }
  };
  struct promise_type : TaskResult<T> {
    promise_type() = default;  // an aggregate would be initialized from the coroutine's arguments
    Task get_return_object() { return Task(Handle::from_promise(*this)); }
    std::suspend_never initial_suspend() noexcept { return {}; }
    ResumeCaller final_suspend() noexcept { return {}; }
    void unhandled_exception() { error = std::current_exception(); }

    std::coroutine_handle<> caller = std::noop_coroutine();
    std::exception_ptr error;
  };

  Task(Task&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  ~Task() {
    if (!handle_) return;
    if (!handle_.done()) std::terminate();  // another thread still refers to the frame
    handle_.destroy();
  }

  bool await_ready() const { return handle_.done(); }
  void await_suspend(std::coroutine_handle<> caller) { handle_.promise().caller = caller; }
  T await_resume() {
    if (handle_.promise().error) std::rethrow_exception(handle_.promise().error);
    return handle_.promise().take();
  }

 private:
  explicit Task(Handle handle) : handle_(handle) {}
  Handle handle_;
};

// Awaits all tasks, and then throws the exception of the first that has failed.
inline Task<> when_all(std::vector<Task<>>* tasks) {
  std::exception_ptr failure;
  for (Task<>& task : *tasks) {
    try {
      co_await Task<>(std::move(task));
    } catch (...) {
      if (!failure) failure = std::current_exception();
    }
  }
  if (failure) std::rethrow_exception(failure);
}

}  // namespace kvstore::api
