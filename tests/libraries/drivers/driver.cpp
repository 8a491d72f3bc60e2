// Runs the calls on standard input with the C++ library.  See ../README.md.
#include <filesystem>
#include <fstream>
#include <iostream>
#include <random>
#include <set>
#include <sstream>
#include <thread>

#include <kvstore/client/async.hpp>

#include <nlohmann/json.hpp>

namespace {

namespace kv = kvstore::client;
using nlohmann::json;
using namespace std::chrono_literals;

template <typename T>
T must(kv::Result<T> result) {
  if (!result) throw kv::Error(result.error());
  return std::move(*result);
}

bool is_unavailable(const kv::Error& error) {
  return (error.kind == kv::ErrorKind::kUnreachable || error.kind == kv::ErrorKind::kNoLeader) &&
         error.code != "wrong_cluster";
}

template <typename Call>
auto until_known(Call call) {
  for (kv::RequestId request;;) {
    auto result = call(request);
    if (result || result.error().kind == kv::ErrorKind::kConditionFailed) return result;
    request = result.error().request;
    if (result.error().kind != kv::ErrorKind::kUnknownOutcome && !is_unavailable(result.error()))
      throw kv::Error(result.error());
  }
}

void tally(kv::Client& client, const std::string& key) {
  must(until_known([&](const auto& id) { return client.put(key + "/puts", "x", {}, {}, id); }));
  for (;; std::this_thread::sleep_for(1ms * (std::random_device()() % 200))) {
    const kv::Item old = must(until_known([&](const auto&) { return client.get(key); })).item;
    const std::string value = std::to_string(std::stoi(old.value) + 1);
    if (until_known(
            [&](const auto& id) { return client.put(key, value, {old.mod_revision}, {}, id); }))
      return;
  }
}

std::string variable(const std::string& name) {
  const char* value = std::getenv(("KVSTORE_" + name).c_str());
  return value != nullptr ? value : "";
}

std::string code_of(const kv::Error& error) {
  if (error.kind == kv::ErrorKind::kUnknownOutcome) return "unknown_outcome";
  if (error.kind == kv::ErrorKind::kUnauthenticated) return "unauthenticated";
  return is_unavailable(error) ? "unavailable" : error.code;
}

struct Step {
  std::string call, key, value;
  uint64_t revision = 0, count = 0, ttl = 0;
  NLOHMANN_DEFINE_TYPE_INTRUSIVE(Step, call, key, value, revision, count, ttl)
};

class Driver {
 public:
  explicit Driver(const kv::ClientOptions& options)
      : options_(options), client_(must(kv::Client::create(options))) {}

  json outcome(const Step& s) {
    try {
      return {{"returns", run(s)}};
    } catch (const kv::Error& error) {
      unknown_ = error.request;
      return {{"fails", code_of(error)}, {"message", error.message}};
    }
  }

 private:
  json run(const Step& s) {
    if (s.call == "repeat") return must(client_.put(s.key, s.value, {}, {}, unknown_)).revision;
    if (s.call == "put") return must(client_.put(s.key, s.value)).revision;
    if (s.call == "swap") {
      const auto condition = s.revision != 0 ? kv::Condition{s.revision} : kv::Condition{{}, true};
      return must(client_.put(s.key, s.value, condition)).revision;
    }
    if (s.call == "create") {
      const auto done = must(client_.txn({{kv::Compare::mod_revision(s.key, 0)},
                                          {kv::Operation::put(s.key, s.value)},
                                          {kv::Operation::get(s.key)}}));
      return done.succeeded ? json(true) : json(done.results.at(0).items.at(0).value);
    }
    if (s.call == "batch") {
      std::vector<kv::Operation> puts(s.count);
      for (size_t i = 0; i < s.count; i++)
        puts[i] = kv::Operation::put(s.key + std::to_string(i), "x");
      return must(client_.batch(puts)).failed;
    }
    if (s.call == "delete_prefix") return must(client_.delete_range(range(s.key))).deleted;
    if (s.call == "delete_each") {
      uint64_t deleted = 0;
      for (const kv::Item& item : list(s.key)) deleted += must(client_.del(item.key)).deleted;
      return deleted;
    }
    if (s.call == "upload") {
      std::ifstream file(s.value);
      const auto read = [&](uint64_t offset, char* buffer, size_t size) {
        file.rdbuf()->pubseekpos(static_cast<std::streamoff>(offset));
        return static_cast<size_t>(file.rdbuf()->sgetn(buffer, static_cast<std::streamsize>(size)));
      };
      return must(client_.put(s.key, {std::filesystem::file_size(s.value), read})).revision;
    }
    if (s.call == "burst") return burst(s);
    if (s.call == "get_within") return get_within(s);
    if (s.call == "tally") return in_parallel(s.count, [&](kv::Client& own) { tally(own, s.key); });
    if (s.call != "increment") return run_read(s);
    return in_parallel(s.count, [&](kv::Client& own) {
      must(own.update(s.key, [](const auto& item) {
        return std::to_string(item ? std::stoi(item->value) + 1 : 1);
      }));
    });
  }

  size_t burst(const Step& s) const {
    auto pool = must(kv::AsyncClient::create({options_, 64, s.count}));
    std::vector<std::future<kv::Result<kv::PutResult>>> puts(s.count);
    for (size_t i = 0; i < s.count; i++) puts[i] = pool.put(s.key + std::to_string(i), "x");
    std::set<uint64_t> revisions;
    for (auto& put : puts) revisions.insert(must(put.get()).revision);
    return revisions.size();
  }

  bool get_within(const Step& s) {
    const kv::CancelToken token;
    const std::jthread timer([&] {
      std::this_thread::sleep_for(1ms * s.count);
      token.cancel();
    });
    client_.limit_calls({{}, token});
    const auto got = client_.get(s.key);
    client_.limit_calls({});
    return got || got.error().code != "not_found";
  }

  json run_read(const Step& s) {
    json lines = json::array();
    const auto add = [&](const kv::Change& change) {
      lines.push_back(std::to_string(change.revision) + " " + change.item.key +
                      (change.kind == kv::ChangeKind::kPut ? "=" + change.item.value : "") +
                      (change.user.empty() ? "" : " " + change.user));
      return lines.size() != s.count;
    };
    if (s.call == "count") return must(client_.count(range(s.key))).count;
    if (s.call == "get") {
      kv::ReadOptions read;
      read.revision = s.revision;
      if (variable("CONSISTENCY") == "stale") read.consistency = kv::Consistency::kStale;
      const auto got = client_.get(s.key, read);
      return !got && got.error().code == "not_found" ? json(false) : json(must(got).item.value);
    }
    if (s.call == "list") {
      for (const kv::Item& item : list(s.key)) lines.push_back(item.key + "=" + item.value);
    } else if (s.call == "history") {
      must(client_.history(kv::KeyRange::of_key(s.key), {}, add));
    } else if (s.call == "watch") {
      kv::WatchOptions watch;
      watch.prefix = s.key;
      watch.from_revision = s.revision;
      watch.with_origin = true;
      must(client_.watch(watch, add));
    } else if (s.call == "watch_own_put") {
      kv::WatchOptions watch;
      watch.from_revision = must(client_.count(range(s.key))).info.revision + 1;
      must(client_.put(s.key, s.value));
      must(client_.watch(watch, [&](const kv::Change& change) { return !add(change); }));
      return lines.at(0);
    } else if (s.call == "revisions") {
      lines.push_back(std::to_string(must(client_.get(s.key)).info.revision));
      for (const auto& keys : {range(s.key), kv::KeyRange::of_key(s.value), range(s.value)})
        lines.push_back(std::to_string(must(client_.list_page(keys)).info.revision));
    } else if (s.call == "view") {
      if (!view_) view_ = std::make_unique<kv::View>(must(client_.view(s.key)));
      kv::ViewState state;
      while (!state.items.contains(s.value)) state = must(view_->snapshot(state.revision, 1h));
      for (const auto& [key, item] : state.items) lines.push_back(key + "=" + item.value);
    } else if (s.call == "await_view") {
      while (view_->disconnected_for().has_value() == (s.value == "connected"))
        std::this_thread::sleep_for(10ms);
      return true;
    } else if (s.call == "download") {
      std::ofstream file(s.value);
      must(client_.get(s.key, {}, [&](uint64_t offset, std::string_view bytes) {
        return (file.seekp(static_cast<std::streamoff>(offset)) << bytes).good();
      }));
    } else {
      return run_lock(s);
    }
    return lines;
  }

  json run_lock(const Step& s) {
    if (s.call == "lock") {
      lock_ = std::make_unique<kv::HeldLock>(must(client_.hold_lock(s.key, {s.value, 1s * s.ttl})));
      return lock_->holder.fencing_token;
    }
    if (s.call == "try_lock") {
      auto taken = client_.hold_lock(s.key, {.waits = false});
      return (taken || taken.error().code != "locked") && must(must(std::move(taken)).release());
    }
    if (s.call == "unlock") return must(lock_->release());
    if (s.call == "wait_lost") return lock_->wait_lost(1h) && !lock_->is_held();
    if (s.call == "proclaim") return must(client_.proclaim(lock_->holder, s.value)).revision != 0;
    if (s.call == "put_lock_key") return must(client_.put(lock_->holder.key, s.value)).revision;
    if (s.call == "put_with_lease")
      return must(client_.put(s.key, s.value, {}, {lock_->id(), {}})).revision;
    if (s.call == "guarded_put") {
      return must(client_.txn({lock_->holder.guard(), {kv::Operation::put(s.key, s.value)}, {}}))
          .succeeded;
    }
    if (s.call == "close_waiter") {
      const kv::CancelToken token;
      auto pool = must(kv::AsyncClient::create({options_}));
      auto waiter = pool.submit([&](kv::Client& own) { return own.hold_lock(s.key, {.ttl = 1h}); },
                                {{}, token});
      while (must(client_.count(range(s.key))).count < 2) std::this_thread::sleep_for(10ms);
      token.cancel();
      return !waiter.get();
    }
    if (s.call == "leader") {
      const auto holder = must(client_.lock_holder(s.key)).holder;
      return holder ? json(holder->value) : json(false);
    }
    if (s.call != "contend") throw std::invalid_argument(s.call);
    return in_parallel(s.count, [&](kv::Client& own) {
      must(until_known([&](const auto&) { return own.count(range(s.key)); }));
      kv::HeldLock turn = must(own.hold_lock(s.key));
      const uint64_t token = turn.holder.fencing_token;
      std::ofstream(s.value, std::ios::app) << token << '\n';
      std::this_thread::sleep_for(5ms);
      std::ofstream(s.value, std::ios::app) << token << '\n';
      if (!must(until_known([&](const auto&) { return turn.release(); })))
        throw std::runtime_error("the lock was lost");
    });
  }

  static kv::KeyRange range(const std::string& prefix) {
    return prefix.empty() ? kv::KeyRange::all() : kv::KeyRange::of_prefix(prefix);
  }

  std::vector<kv::Item> list(const std::string& prefix) {
    std::vector<kv::Item> items;
    kv::ListOptions options;
    options.prefix = prefix;
    options.limit = 0;
    must(client_.list(options, [&](const kv::Item& item) {
      items.push_back(item);
      return true;
    }));
    return items;
  }

  bool in_parallel(uint64_t count, const std::function<void(kv::Client&)>& work) const {
    std::vector<std::jthread> workers(16);
    for (std::jthread& worker : workers) {
      worker = std::jthread([&] {
        kv::Client own = must(kv::Client::create(options_));
        try {
          for (uint64_t i = 0; i < count; i++) work(own);
        } catch (const kv::Error& error) {
          throw std::runtime_error(error.message);
        }
      });
    }
    return true;
  }

  const kv::ClientOptions options_;
  kv::Client client_;
  kv::RequestId unknown_;
  std::unique_ptr<kv::HeldLock> lock_;
  std::unique_ptr<kv::View> view_;
};

}  // namespace

int main(int, char** arguments) {
  kv::ClientOptions options;
  options.servers.clear();
  std::istringstream servers(variable("SERVER"));
  for (std::string url; std::getline(servers, url, ',');) options.servers.push_back(url);
  options.timeout = std::chrono::seconds(std::stoi(arguments[1]));
  options.cluster = variable("CLUSTER");
  options.keyspace = variable("KEYSPACE");
  options.user = variable("USER");
  options.password = variable("PASSWORD");
  options.password_file = variable("PASSWORD_FILE");
  options.token_file = variable("TOKEN_FILE");
  options.zone = variable("ZONE");
  if (!options.zone.empty()) options.read_from = kv::ReadFrom::kNearest;
  Driver driver(options);
  for (std::string line; std::getline(std::cin, line); std::cout << '\n' << std::flush)
    std::cout << driver.outcome(json::parse(line));
}
