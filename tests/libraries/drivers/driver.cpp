// Runs the calls on standard input with the C++ library.  See ../README.md.
#include <filesystem>
#include <fstream>
#include <iostream>
#include <sstream>
#include <thread>

#include <kvstore/client/client.hpp>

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

template <typename Call>
auto until_known(Call call) {
  while (true) {
    auto result = call();
    if (result || result.error().kind != kv::ErrorKind::kUnknownOutcome) return result;
  }
}

std::string variable(const std::string& name) {
  const char* value = std::getenv(("KVSTORE_" + name).c_str());
  return value != nullptr ? value : "";
}

std::string code_of(const kv::Error& error) {
  if (error.kind == kv::ErrorKind::kUnknownOutcome) return "unknown_outcome";
  if (error.kind == kv::ErrorKind::kUnauthenticated) return "unauthenticated";
  return error.code == "unreachable" ? "unavailable" : error.code;
}

struct Step {
  std::string call, key, value;
  uint64_t revision = 0, count = 0;
  NLOHMANN_DEFINE_TYPE_INTRUSIVE(Step, call, key, value, revision, count)
};

class Driver {
 public:
  explicit Driver(const kv::ClientOptions& options)
      : options_(options), client_(must(kv::Client::create(options))) {}

  json run(const Step& s) {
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
    if (s.call != "increment") return run_read(s);
    return in_parallel(s.count, [&](kv::Client& own) {
      must(own.update(s.key, [](const auto& item) {
        return std::to_string(item ? std::stoi(item->value) + 1 : 1);
      }));
    });
  }

 private:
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
      watch.idle_timeout = options_.timeout;
      must(client_.watch(watch, add));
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
      lease_ = must(client_.grant_lease(1h)).id;
      held_ = must(client_.lock(s.key, lease_, s.value));
      return held_.fencing_token;
    }
    if (s.call == "unlock") return client_.revoke_lease(lease_).ok();
    if (s.call == "guarded_put") {
      const auto guard = kv::Compare::mod_revision(held_.key, held_.fencing_token);
      return must(client_.txn({{guard}, {kv::Operation::put(s.key, s.value)}, {}})).succeeded;
    }
    if (s.call == "leader") {
      const auto holder = must(client_.lock_holder(s.key)).holder;
      return holder ? json(holder->value) : json(false);
    }
    if (s.call != "contend") throw std::invalid_argument(s.call);
    return in_parallel(s.count, [&](kv::Client& own) {
      const uint64_t lease = must(until_known([&] { return own.grant_lease(1h); })).id;
      const uint64_t token = must(own.lock(s.key, lease)).fencing_token;
      std::ofstream(s.value, std::ios::app) << token << '\n';
      std::this_thread::sleep_for(5ms);
      std::ofstream(s.value, std::ios::app) << token << '\n';
      const auto revoked = until_known([&] { return own.revoke_lease(lease); });
      if (!revoked && revoked.error().code != "lease_not_found") must(revoked);
    });
  }

  static kv::KeyRange range(const std::string& prefix) {
    return prefix.empty() ? kv::KeyRange::all() : kv::KeyRange::of_prefix(prefix);
  }

  std::vector<kv::Item> list(const std::string& prefix) {
    std::vector<kv::Item> items;
    kv::ListPage page;
    do {
      kv::ReadOptions read;
      read.revision = page.info.revision;
      page = must(client_.list_page(range(prefix), read, page.cursor));
      items.insert(items.end(), page.items.begin(), page.items.end());
    } while (!page.cursor.empty());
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
  uint64_t lease_ = 0;
  kv::LockContender held_;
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
  options.zone = variable("ZONE");
  if (!options.zone.empty()) options.read_from = kv::ReadFrom::kNearest;
  Driver driver(options);
  for (std::string line; std::getline(std::cin, line); std::cout << '\n' << std::flush) {
    try {
      std::cout << json{{"returns", driver.run(json::parse(line))}};
    } catch (const kv::Error& error) {
      std::cout << json{{"fails", code_of(error)}, {"message", error.message}};
    }
  }
}
