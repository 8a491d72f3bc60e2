#include "type_client.hpp"

#include <algorithm>
#include <utility>

namespace kvstore::bench {
namespace {

// From k8s.io/apiserver/pkg/storage/cacher.
constexpr uint64_t kListPageKeys = 10'000;
constexpr std::chrono::milliseconds kProgressInterval{100};
constexpr std::chrono::seconds kFreshCacheTimeout{3};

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
    on_response(response);
  };
  connection().call(std::move(request), std::move(finish));
}

void TypeClient::list(const std::function<void(uint64_t)>& on_done) {
  list_from(prefix_, 0, on_done);
}

void TypeClient::list_from(const std::string& first, uint64_t revision,
                           const std::function<void(uint64_t)>& on_done) {
  call(page_request(prefix_, first, kListPageKeys, revision), [=, this](const Response& page) {
    if (!page.error.empty()) return on_done(0);
    if (page.items != std::min(page.count, kListPageKeys) || page.more != (page.items < page.count))
      on_error_(prefix_ + ": " + describe(page), Clock::now());
    const uint64_t listed = revision != 0 ? revision : page.revision;
    page.more ? list_from(page.last_key + '\0', listed, on_done) : on_done(listed);
  });
}

void TypeClient::watch(uint64_t revision) {
  stop_watch();
  revision_ = revision;
  watching_since_ = Clock::now();
  watch_ = connection().call(watch_request(prefix_, revision + 1),
                             [this](const Response& response) { handle_watch_response(response); });
}

void TypeClient::handle_watch_response(const Response& response) {
  if (response.canceled || !response.error.empty()) {
    on_error_(prefix_ + ": the watch ended: " + describe(response), Clock::now());
    if (!response.canceled) watch_ = 0;
    loop_.at(Clock::now() + kRetryPause,
             [this, must_list = response.canceled] { must_list ? restart() : watch(revision_); });
  } else if (response.items != 0) {
    if (response.mod_revision <= revision_)
      on_error_(prefix_ + ": an event came too late: " + describe(response), Clock::now());
    revision_ = response.mod_revision;
  } else if (!response.created) {
    revision_ = std::max(revision_, response.revision);
  }
}

void TypeClient::stop_watch() {
  if (watch_ != 0) connection_->cancel(std::exchange(watch_, 0));
  watching_since_ = Clock::time_point::max();
}

void TypeClient::restart() {
  stop_watch();
  list([this](uint64_t revision) {
    if (revision != 0) return watch(revision);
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
  if (revision_ >= revision || watch_ == 0) return;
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
