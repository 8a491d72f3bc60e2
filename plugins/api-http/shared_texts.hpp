// Texts that wait for clients.  Responses that have the same text share one copy.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "net/memory_charge.hpp"

namespace kvstore::http {

using SharedText = std::shared_ptr<const std::string>;

// [any-thread]  Must outlive its texts.
class SharedTexts {
 public:
  explicit SharedTexts(net::Service* service) : service_(service) {}

  // Returns null unless the text with this key is in use.
  SharedText find(const std::string& key) {
    const std::lock_guard lock(mutex_);
    const auto found = texts_.find(key);
    return found != texts_.end() ? found->second.lock() : nullptr;
  }

  // The text counts against the service's memory.  With an empty key, it cannot be found.
  SharedText add(const std::string& key, std::string text) {
    const auto entry = std::make_shared<Entry>(this, key, std::move(text));
    SharedText shared(entry, &entry->text);
    const std::lock_guard lock(mutex_);
    if (!key.empty()) texts_[key] = shared;
    return shared;
  }

 private:
  struct Entry {
    Entry(SharedTexts* all, std::string own_key, std::string own_text)
        : owner(all), key(std::move(own_key)), text(std::move(own_text)), charge(all->service_) {
      charge.set(text.capacity());
    }
    Entry(const Entry&) = delete;
    ~Entry() {
      if (key.empty()) return;
      const std::lock_guard lock(owner->mutex_);
      owner->texts_.erase(key);
    }

    SharedTexts* const owner;
    const std::string key, text;
    net::MemoryCharge charge;
  };

  net::Service* const service_;
  std::mutex mutex_;
  std::map<std::string, std::weak_ptr<const std::string>> texts_;
};

}  // namespace kvstore::http
