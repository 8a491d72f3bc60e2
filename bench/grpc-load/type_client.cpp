#include "type_client.hpp"

#include <algorithm>
#include <utility>

namespace kvstore::bench {
namespace {

// From k8s.io/apiserver/pkg/storage/cacher.
constexpr uint64_t kListPageKeys = 10'000;
constexpr std::chrono::milliseconds kProgressInterval{100};
constexpr std::chrono::seconds kFreshCacheTimeout{3};
// The default of kube-apiserver's --request-timeout.
constexpr std::chrono::seconds kRequestTimeout{60};

constexpr std::chrono::milliseconds kRetryPause{100};

}  // namespace

TypeClient::TypeClient(EventLoop* loop, std::vector<uint16_t> ports, std::string prefix,
                       OnError on_error)
    : loop_(*loop),
      ports_(std::move(ports)),
      prefix_(std::move(prefix)),
      on_error_(std::move(on_error)),
      connection_(&loop_.connect(ports_.front())) {}

Connection& TypeClient::connection() {
  if (!connection_->is_open()) {
    std::ranges::rotate(ports_, ports_.begin() + 1);
    connection_ = &loop_.connect(ports_.front());
  }
  return *connection_;
}

void TypeClient::call(Request request, const Connection::Handler& on_response) {
  ++calls_in_flight_;
  auto finish = [this, began = Clock::now(), on_response](const Response& response) {
    --calls_in_flight_;
    if (!response.error.empty()) on_error_(prefix_ + ": " + response.error, began);
    if (Clock::now() > began + kRequestTimeout) on_error_(prefix_ + ": a call timed out", began);
    on_response(response);
  };
  connection().call(std::move(request), std::move(finish));
}

void TypeClient::list(uint64_t revision, const OnListed& on_done) {
  list_from(prefix_, {revision}, [this, on_done, began = Clock::now()](Summary listed) {
    if (Clock::now() > began + kRequestTimeout) on_error_(prefix_ + ": a list timed out", began);
    on_done(listed);
  });
}

void TypeClient::list_from(const std::string& first, Summary earlier, const OnListed& on_done) {
  Request request = page_request(prefix_, first, kListPageKeys, earlier.revision);
  call(std::move(request), [=, this](const Response& page) {
    if (!page.error.empty()) return on_done({});
    if (page.items != std::min(page.count, kListPageKeys) || page.more != (page.items < page.count))
      on_error_(prefix_ + ": " + describe(page), Clock::now());
    const Summary listed{earlier.revision != 0 ? earlier.revision : page.revision,
                         earlier.checksum + page.checksum};
    page.more ? list_from(page.last_key + '\0', listed, on_done) : on_done(listed);
  });
}

void TypeClient::check_cache() {
  if (watch_ == 0) return;
  list(cache_.revision, [this, cache = cache_](Summary listed) {
    if (listed.revision != 0 && listed.checksum != cache.checksum)
      on_error_(prefix_ + ": the events up to revision " + std::to_string(cache.revision) +
                    " do not match its list",
                Clock::time_point::max());
  });
}

void TypeClient::watch(Summary cache) {
  stop_watch();
  cache_ = cache;
  watching_since_ = Clock::now();
  watch_ = connection().call(watch_request(prefix_, cache.revision + 1),
                             [this](const Response& response) { handle_watch_response(response); });
}

void TypeClient::handle_watch_response(const Response& response) {
  if (response.canceled || !response.error.empty()) {
    on_error_(prefix_ + ": the watch ended: " + describe(response), Clock::now());
    if (!response.canceled) watch_ = 0;
    loop_.at(Clock::now() + kRetryPause,
             [this, must_list = response.canceled] { must_list ? restart() : watch(cache_); });
  } else if (response.items != 0) {
    if (response.mod_revision <= cache_.revision)
      on_error_(prefix_ + ": an event came too late: " + describe(response),
                Clock::time_point::max());
    cache_ = {response.mod_revision, cache_.checksum + response.checksum};
  } else if (!response.created) {
    cache_.revision = std::max(cache_.revision, response.revision);
  }
}

void TypeClient::stop_watch() {
  if (watch_ != 0) connection_->cancel(std::exchange(watch_, 0));
  watching_since_ = Clock::time_point::max();
}

void TypeClient::restart() {
  stop_watch();
  list(0, [this](Summary listed) {
    if (listed.revision != 0) return watch(listed);
    loop_.at(Clock::now() + kRetryPause, [this] { restart(); });
  });
}

void TypeClient::await_fresh_cache() {
  call(get_request(prefix_), [this, began = Clock::now()](const Response& response) {
    await_revision(response.revision, began);
  });
}

void TypeClient::await_revision(uint64_t revision, Clock::time_point began) {
  // An API server that is filling its cache is not ready, and gets no requests.
  if (cache_.revision >= revision || watch_ == 0) return;
  const Clock::time_point now = Clock::now();
  if (now >= began + kFreshCacheTimeout)
    return on_error_(prefix_ + ": a consistent list timed out", began);
  if (now >= progress_due_) {
    connection_->send(watch_, progress_request());
    progress_due_ = now + kProgressInterval;
  }
  loop_.at(progress_due_, [=, this] { await_revision(revision, began); });
}

}  // namespace kvstore::bench
