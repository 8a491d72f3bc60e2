// A local copy of a prefix.
#include <condition_variable>
#include <mutex>
#include <thread>

#include "client_impl.hpp"

namespace kvstore::client {

class View::Follower {
 public:
  Follower(Client client, std::string prefix)
      : client_(std::move(client)), prefix_(std::move(prefix)) {}
  ~Follower() {
    stop_.cancel();
    if (thread_.joinable()) thread_.join();
  }

  std::optional<Error> start() {
    if (auto error = load()) return error;
    thread_ = std::thread([this] { run(); });
    return std::nullopt;
  }

  Result<Item> get(const std::string& key) {
    if (!key.starts_with(prefix_))
      return invalid_argument("the key is outside the view: pass the whole key, with its prefix");
    const std::lock_guard lock(mutex_);
    if (error_) return *error_;
    const auto found = state_.items.find(key);
    if (found != state_.items.end()) return found->second;
    return Error{ErrorKind::kNotFound, "not_found", "the key does not exist"};
  }

  Result<ViewState> snapshot(uint64_t after, Deadline until) {
    std::unique_lock lock(mutex_);
    changed_.wait_until(lock, until, [&] { return error_ || state_.revision > after; });
    if (error_) return *error_;
    return state_;
  }

  std::optional<std::chrono::milliseconds> disconnected_for() {
    const std::lock_guard lock(mutex_);
    if (is_connected_) return std::nullopt;
    return std::chrono::ceil<std::chrono::milliseconds>(Clock::now() - current_at_);
  }

 private:
  void run() {
    const CallLimits limits{{}, stop_};
    client_.limit_calls(limits);
    Error error = apply_changes();
    while (!has_ended(limits) && (error.code == "compacted" || may_pass(error))) {
      sleep_unless_cancelled(limits, kOutagePause);
      const auto failure = load();
      error = failure ? *failure : apply_changes();
    }
    const std::lock_guard lock(mutex_);
    error_ = std::move(error);
    changed_.notify_all();
  }

  std::optional<Error> load() {
    ListOptions options;
    options.prefix = prefix_;
    options.limit = 0;
    std::map<std::string, Item> items;
    const auto listed = client_.list(options, [&](const Item& item) {
      items.emplace(item.key, item);
      return true;
    });
    if (!listed) return listed.error();
    set_connected(true);
    const std::lock_guard lock(mutex_);
    state_ = {std::move(items), listed->info.revision};
    changed_.notify_all();
    return std::nullopt;
  }

  Error apply_changes() {
    WatchOptions options;
    options.prefix = prefix_;
    options.from_revision = state_.revision + 1;
    options.on_connection = [this](bool is_connected) { set_connected(is_connected); };
    std::vector<Change> pending;
    const auto end = client_.watch(options, [&](const Change& last) {
      pending.push_back(last);
      if (last.more) return true;
      const std::lock_guard lock(mutex_);
      for (const Change& change : std::exchange(pending, {})) {
        state_.items.erase(change.item.key);
        if (change.kind == ChangeKind::kPut) state_.items.emplace(change.item.key, change.item);
      }
      state_.revision = last.revision;
      changed_.notify_all();
      return true;
    });
    set_connected(false);
    return end.error();
  }

  void set_connected(bool is_connected) {
    const std::lock_guard lock(mutex_);
    is_connected_ = is_connected;
    if (is_connected) current_at_ = Clock::now();
  }

  Client client_;
  const std::string prefix_;
  const CancelToken stop_;
  std::thread thread_;

  std::mutex mutex_;
  std::condition_variable changed_;
  ViewState state_;
  std::optional<Error> error_;
  bool is_connected_ = false;
  Deadline current_at_;  // when it was last known to follow the cluster
};

Result<Item> View::get(const std::string& key) const {
  return follower_->get(key);
}

Result<ViewState> View::snapshot(uint64_t after, std::chrono::milliseconds timeout) const {
  return follower_->snapshot(after, deadline_after(timeout));
}

std::optional<std::chrono::milliseconds> View::disconnected_for() const {
  return follower_->disconnected_for();
}

Result<View> Client::view(const std::string& prefix) {
  auto follower = std::make_shared<View::Follower>(Client(impl_->for_background()), prefix);
  if (auto error = follower->start()) return *error;
  return View(std::move(follower));
}

}  // namespace kvstore::client
