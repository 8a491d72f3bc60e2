// --watch-config: reloads the configuration when its file changes.
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <utility>

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include "data_dir/durable_file.hpp"

namespace kvstore::host {

// Compares the content, because Kubernetes replaces a file through the link to its directory.
class ConfigWatcher {
 public:
  // Calls `on_change` on the loop.  `text` is the content in use.  Does nothing if `path` is empty.
  ConfigWatcher(boost::asio::io_context* loop, std::string path, std::string text,
                std::function<void()> on_change)
      : timer_(*loop),
        path_(std::move(path)),
        on_change_(std::move(on_change)),
        text_(std::move(text)) {
    if (!path_.empty()) wait();
  }

 private:
  static constexpr std::chrono::seconds kInterval{2};

  bool has_changed() {
    const Result<std::string> text = read_whole_file(path_);
    return text && std::exchange(text_, *text) != *text;
  }

  void wait() {
    timer_.expires_after(kInterval);
    timer_.async_wait([this](const boost::system::error_code& error) {
      if (error) return;
      if (has_changed()) on_change_();
      wait();
    });
  }

  boost::asio::steady_timer timer_;
  const std::string path_;
  const std::function<void()> on_change_;
  std::string text_;
};

}  // namespace kvstore::host
