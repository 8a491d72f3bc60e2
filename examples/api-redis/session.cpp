#include "session.hpp"

#include <span>

#include <kvstore/sdk/text/base64.hpp>

#include <nlohmann/json.hpp>

#include "glob.hpp"

namespace redis {
namespace {

constexpr int64_t kTtlMsMin = 100;  // the shortest TTL of kvstore
constexpr int kIncrAttemptsMax = 1000;
constexpr uint64_t kIncrQueueNsMax = 5'000'000'000;
constexpr size_t kCursorsMax = 10'000;
constexpr size_t kPatternBytesMax = 256;
constexpr int64_t kPageKeysMax = 1000, kPageBytesMax = 64 << 10;

// Tells the client whether the command may have had an effect, and whether to repeat it.
std::string failure(kvs_status status, const std::string& message) {
  if (status == KVS_E_INDETERMINATE) return error("UNKNOWN the write may take effect: " + message);
  if (status == KVS_E_UNAUTHENTICATED) return error("NOAUTH " + message);
  if (status == KVS_E_DENIED) return error("NOPERM " + message);
  const bool is_transient = status == KVS_E_BUSY || status == KVS_E_TIMEOUT ||
                            status == KVS_E_UNREACHABLE || status == KVS_E_CANCELLED ||
                            status == KVS_E_CLOSED;
  return error((is_transient ? "TRYAGAIN " : "ERR ") + message);
}

// Returns the reply for the exception that is being handled.
std::string current_failure() {
  try {
    throw;
  } catch (const sdk::EngineError& e) {
    return failure(e.status, e.message);
  } catch (const sdk::Error& e) {
    return failure(e.code(), e.what());
  }
}

int64_t require_integer(std::string_view text) {
  const auto number = parse_integer(text);
  sdk::require(number.has_value(), "value is not an integer or out of range");
  return *number;
}

void check_pattern(std::string_view pattern) {
  sdk::require(pattern.size() <= kPatternBytesMax, "the pattern is longer than 256 bytes");
}

kvs_range range_of(std::string_view key, uint32_t kind = KVS_RANGE_KEY) {
  if (key.empty() && kind != KVS_RANGE_KEY) return {.kind = KVS_RANGE_ALL};
  return {.key = sdk::slice(key), .kind = kind};
}

// A key that does not exist has the revision 0.
kvs_compare revision_is(std::string_view key, uint32_t op, uint64_t revision) {
  return {.target = KVS_CMP_MOD_REVISION, .op = op, .range = range_of(key), .number = revision};
}

}  // namespace

void Session::execute(Arguments arguments) {
  args_ = std::move(arguments);
  std::string name = args_[0];
  for (char& c : name) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  // A web page can make a browser send HTTP to this port, with commands in the body.
  is_closing_ = name == "post" || name == "host:" || name == "quit";
  if (is_closing_) return reply(name == "quit" ? kOk : "");
  is_running_ = true;
  try {
    dispatch(name);
  } catch (...) {
    reply(current_failure());
  }
}

void Session::dispatch(const std::string& name) {
  struct Command {
    size_t arguments_min, arguments_max;
    void (*run)(Session&);
  };
  static const std::map<std::string_view, Command> kCommands = {
      {"get", {1, 1, [](Session& s) { s.get(false); }}},
      {"mget", {1, SIZE_MAX, [](Session& s) { s.get(true); }}},
      {"exists", {1, SIZE_MAX, [](Session& s) { s.exists(); }}},
      {"set", {2, SIZE_MAX, [](Session& s) { s.set(); }}},
      {"del", {1, SIZE_MAX, [](Session& s) { s.del(); }}},
      {"incr", {1, 1, [](Session& s) { s.incr(); }}},
      {"scan", {1, SIZE_MAX, [](Session& s) { s.scan(); }}},
      {"subscribe", {1, SIZE_MAX, [](Session& s) { s.subscribe(false); }}},
      {"psubscribe", {1, SIZE_MAX, [](Session& s) { s.subscribe(true); }}},
      {"unsubscribe", {0, SIZE_MAX, [](Session& s) { s.unsubscribe(false); }}},
      {"punsubscribe", {0, SIZE_MAX, [](Session& s) { s.unsubscribe(true); }}},
      {"auth", {1, 2, [](Session& s) { s.auth(); }}},
      {"ping", {0, 1, [](Session& s) { s.ping(); }}},
      {"echo", {1, 1, [](Session& s) { s.reply(bulk(s.args_[1])); }}},
      {"config", {1, SIZE_MAX, [](Session& s) { s.config(); }}},
      {"command", {0, SIZE_MAX, [](Session& s) { s.reply(array(0)); }}}};
  const size_t count = args_.size() - 1;
  const auto found = kCommands.find(name);
  if (found == kCommands.end()) {
    std::string text = "'" + args_[0] + "', with args beginning with: ";
    const size_t shown = name == "hello" ? 0 : count;  // HELLO can have a password
    for (size_t i = 1; i <= shown; ++i) text += "'" + args_[i] + "' ";
    reply(error("ERR unknown command " + text.substr(0, 256)));
  } else if (count < found->second.arguments_min || count > found->second.arguments_max) {
    reply(error("ERR wrong number of arguments for '" + name + "' command"));
  } else if (!watches_.empty() && name != "ping" && !name.ends_with("subscribe")) {
    reply(error("ERR Can't execute '" + name +
                "': only (P)SUBSCRIBE / (P)UNSUBSCRIBE / PING / QUIT are allowed in this context"));
  } else {
    found->second.run(*this);
  }
}

void Session::reply(const std::string& text) {
  output_ += text;
  is_running_ = false;
}

kvs_call Session::call() const {
  return {.struct_size = sizeof(kvs_call),
          .flags = is_secure_ ? uint32_t{KVS_CALL_SECURE} : 0u,
          .principal = sdk::slice(principal_),
          .credential = sdk::slice(credential_),
          .remote_address = sdk::slice(address_)};
}

// The callback keeps the session alive, even if the client disconnects.
Engine::Callback Session::reply_with(Replier replier) {
  return [this, self = shared_from_this(), make = std::move(replier)](const Result& result) {
    try {
      reply(result.status == KVS_OK ? make(result) : failure(result.status, result.message));
    } catch (...) {
      reply(current_failure());
    }
    advance();
  };
}

// Keeps the password instead of logging in, because Redis clients do not expect AUTH to expire.
void Session::auth() {
  const bool is_token = args_.size() == 2;
  sdk::require(is_token || is_secure_, "a password needs an encrypted connection: use TLS");
  const std::string credential =
      is_token ? "Bearer " + args_[1] : "Basic " + sdk::base64_encode(args_[1] + ":" + args_[2]);
  const auto on_done = [this, self = shared_from_this(), credential](const Result& result) {
    const auto status = nlohmann::json::parse(result.json, nullptr, /*allow_exceptions=*/false);
    if (result.status == KVS_OK && status.contains("user")) {
      credential_ = credential;
      user_ = "user:" + status["user"].get<std::string>();
      reply(kOk);
    } else if (result.status == KVS_OK || result.status == KVS_E_UNAUTHENTICATED) {
      // While auth is off, the engine ignores a wrong credential.
      reply(error("WRONGPASS invalid username-password pair or user is disabled."));
    } else {
      reply(failure(result.status, result.message));
    }
    advance();
  };
  kvs_call attempt = call();
  attempt.credential = sdk::slice(credential);
  shared_.engine.control(attempt, "auth.status", "{}", on_done);
}

void Session::ping() {
  if (watches_.empty()) return reply(args_.size() == 1 ? "+PONG\r\n" : bulk(args_[1]));
  reply(array(2) + bulk("pong") + bulk(args_.size() == 1 ? "" : args_[1]));
}

// redis-benchmark asks for these two settings.
void Session::config() {
  sdk::require(args_.size() == 3 && sdk::equal_ignoring_case(args_[1], "get"),
               "only CONFIG GET with one parameter is supported");
  if (args_[2] != "save" && args_[2] != "appendonly") return reply(array(0));
  reply(array(2) + bulk(args_[2]) + bulk(args_[2] == "save" ? "" : "yes"));
}

void Session::get(bool is_mget) {
  const auto replier = [this, is_mget](const Result& result) {
    std::string text = is_mget ? array(args_.size() - 1) : "";
    uint64_t bytes = 0;
    for (const std::string& key : std::span(args_).subspan(1)) {
      Item item;
      result.reader.get(key, [&](const kvs_item& found) { item = copy_item(found); });
      bytes += item.value_bytes;
      sdk::require(bytes <= shared_.reply_bytes_max, "the reply is larger than max_reply_bytes");
      if (item.value.size() < item.value_bytes) item.value = result.reader.value(key);
      text += item.exists ? bulk(item.value) : kNull;
    }
    return text;
  };
  shared_.engine.read(call(), reply_with(replier));
}

void Session::exists() {
  const auto replier = [this](const Result& result) {
    const auto is_stored = [&](const std::string& key) {
      return result.reader.get(key, [](const kvs_item&) {});
    };
    return integer(std::count_if(args_.begin() + 1, args_.end(), is_stored));
  };
  shared_.engine.read(call(), reply_with(replier));
}

void Session::set() {
  bool nx = false, xx = false;
  const std::string *seconds = nullptr, *ms = nullptr;
  for (size_t i = 3; i < args_.size(); ++i) {
    const auto is = [&](const char* word) { return sdk::equal_ignoring_case(args_[i], word); };
    if (is("nx") || is("xx")) {
      (is("nx") ? nx : xx) = true;
    } else {
      sdk::require((is("ex") || is("px")) && i + 1 < args_.size(), "syntax error");
      (is("ex") ? seconds : ms) = &args_[i + 1];
      ++i;
    }
  }
  sdk::require(!(nx && xx) && !(seconds && ms), "syntax error");
  sdk::require(args_[2].size() <= sdk::kInlineValueBytesMax,
               "the value is larger than 1 MiB: use HTTP");
  kvs_op put{.kind = KVS_OP_PUT, .range = range_of(args_[1]), .value = sdk::slice(args_[2])};
  if (seconds || ms) {
    const int64_t ttl = require_integer(seconds ? *seconds : *ms);
    sdk::require(ttl > 0 && ttl <= INT64_MAX / 1000, "invalid expire time in 'set' command");
    put.ttl_ms = static_cast<uint64_t>(std::max(seconds ? ttl * 1000 : ttl, kTtlMsMin));
  }
  const kvs_compare condition = revision_is(args_[1], nx ? KVS_CMP_EQ : KVS_CMP_NE, 0);
  shared_.engine.txn(call(), sdk::make_txn({&condition, nx || xx ? 1u : 0u}, {&put, 1}),
                     reply_with([](const Result& r) { return r.succeeded ? kOk : kNull; }));
}

void Session::del() {
  std::vector<kvs_op> ops;
  for (const std::string& key : std::span(args_).subspan(1)) {
    ops.push_back({.kind = KVS_OP_DELETE, .range = range_of(key)});
  }
  shared_.engine.txn(call(), sdk::make_txn({}, ops),
                     reply_with([](const Result& r) { return integer(r.count); }));
}

// Only one of several concurrent swaps of a key can succeed, so a node sends one at a time.
void Session::incr() {
  incr_queued_ns_ = shared_.host.now_ns();
  auto& queue = shared_.increments[{user_, args_[1]}];
  queue.push_back(shared_from_this());
  if (queue.size() == 1) try_incr({}, 1);
}

// The first attempt assumes that the key does not exist.  A failed comparison returns the current
// item for the next attempt.  Nothing else is repeated, so an INCR never takes effect twice.
void Session::try_incr(const Item& seen, int attempt) {
  const auto number = seen.exists ? parse_integer(seen.value) : 0;
  if (!number) return finish_incr(error("ERR value is not an integer or out of range"));
  if (number == INT64_MAX) return finish_incr(error("ERR increment or decrement would overflow"));
  if (attempt > kIncrAttemptsMax) return finish_incr(error("TRYAGAIN the key changes too often"));
  const std::string value = std::to_string(*number + 1);
  const kvs_compare unchanged = revision_is(args_[1], KVS_CMP_EQ, seen.mod_revision);
  const kvs_op put{.kind = KVS_OP_PUT,
                   .flags = seen.exists ? uint32_t{KVS_OP_KEEP_LEASE} : 0u,
                   .range = unchanged.range,
                   .value = sdk::slice(value)};
  const kvs_op read{.kind = KVS_OP_GET, .range = unchanged.range};
  const auto on_done = [this, self = shared_from_this(), number, attempt](const Result& result) {
    if (result.status != KVS_OK) return finish_incr(failure(result.status, result.message));
    if (result.succeeded) return finish_incr(integer(*number + 1));
    try_incr(result.item, attempt + 1);
  };
  shared_.engine.txn(call(), sdk::make_txn({&unchanged, 1}, {&put, 1}, {&read, 1}), on_done);
}

void Session::finish_incr(const std::string& text) {
  auto& queue = shared_.increments[{user_, args_[1]}];
  queue.pop_front();
  if (queue.empty()) {
    shared_.increments.erase({user_, args_[1]});
  } else {
    shared_.engine.post([next = queue.front()] {
      const uint64_t waited_ns = next->shared_.host.now_ns() - next->incr_queued_ns_;
      if (waited_ns <= kIncrQueueNsMax) return next->try_incr({}, 1);
      next->finish_incr(error("TRYAGAIN earlier increments of the key took too long"));
    });
  }
  reply(text);
  advance();
}

void Session::scan() {
  const auto cursor = sdk::parse_number<uint64_t>(args_[1]);
  sdk::require(cursor.has_value(), "invalid cursor");
  std::string pattern = "*";
  uint64_t limit = 10;
  for (size_t i = 2; i < args_.size(); i += 2) {
    sdk::require(i + 1 < args_.size(), "syntax error");
    if (sdk::equal_ignoring_case(args_[i], "match")) {
      check_pattern(pattern = args_[i + 1]);
    } else {
      sdk::require(sdk::equal_ignoring_case(args_[i], "count"), "syntax error");
      limit = static_cast<uint64_t>(std::clamp(require_integer(args_[i + 1]), 0L, kPageKeysMax));
      sdk::require(limit > 0, "syntax error");
    }
  }
  const auto saved = shared_.cursors.find(*cursor);
  sdk::require(cursor == 0u || (saved != shared_.cursors.end() && saved->second.first == user_),
               "invalid cursor: it has expired or is of another node or user; start again at 0");
  const std::string prefix = glob_prefix(pattern), end = sdk::end_of_prefix(prefix);
  const std::string from = cursor == 0u ? prefix : std::max(prefix, saved->second.second);
  const auto replier = [this, pattern, from, end, limit](const Result& result) {
    kvs_range range = range_of(from, end.empty() ? KVS_RANGE_FROM : KVS_RANGE_UNTIL);
    range.end = sdk::slice(end);  // the user may have no permission beyond the prefix
    std::vector<std::string> keys;
    const std::string next = result.reader.scan(range, KVS_OP_KEYS_ONLY, limit, kPageBytesMax,
                                                [&](const kvs_item& item) {
                                                  if (glob_matches(pattern, sdk::view(item.key)))
                                                    keys.emplace_back(sdk::view(item.key));
                                                  return true;
                                                });
    if (!next.empty()) shared_.cursors[++shared_.last_cursor] = {user_, next};
    if (shared_.cursors.size() > kCursorsMax) shared_.cursors.erase(shared_.cursors.begin());
    std::string text = array(2) + bulk(std::to_string(next.empty() ? 0 : shared_.last_cursor));
    text += array(keys.size());
    for (const std::string& key : keys) text += bulk(key);
    return text;
  };
  shared_.engine.read(call(), reply_with(replier));
}

void Session::subscribe(bool is_pattern) {
  for (const std::string& name : std::span(args_).subspan(1)) {
    if (is_pattern) check_pattern(name);
    if (!watches_.contains({is_pattern, name})) {
      sdk::require(shared_.engine.watch_count < shared_.subscriptions_max,
                   "this node has reached max_subscriptions");
      auto watch = std::make_shared<Watch>(
          shared_.engine, std::bind_front(&Session::publish, this, is_pattern, name));
      const std::string key = is_pattern ? glob_prefix(name) : name;
      watch->open(call(), range_of(key, is_pattern ? KVS_RANGE_PREFIX : KVS_RANGE_KEY));
      watches_[{is_pattern, name}] = std::move(watch);
    }
    reply(array(3) + bulk(is_pattern ? "psubscribe" : "subscribe") + bulk(name) +
          integer(watches_.size()));
  }
}

void Session::unsubscribe(bool is_pattern) {
  const std::string head = array(3) + bulk(is_pattern ? "punsubscribe" : "unsubscribe");
  Arguments names(args_.begin() + 1, args_.end());
  for (const auto& [key, watch] : watches_) {
    if (args_.size() == 1 && key.first == is_pattern) names.push_back(key.second);
  }
  if (names.empty()) reply(head + kNull + integer(watches_.size()));
  for (const std::string& name : names) {
    watches_.erase({is_pattern, name});
    reply(head + bulk(name) + integer(watches_.size()));
  }
}

void Session::publish(bool is_pattern, const std::string& name, kvs_status status,
                      const std::vector<Item>& changes) {
  for (const Item& item : changes) {
    if (is_pattern && !glob_matches(name, item.key)) continue;
    output_ += is_pattern ? array(4) + bulk("pmessage") + bulk(name) : array(3) + bulk("message");
    output_ += bulk(item.key);
    if (item.value.size() < item.value_bytes) {
      output_ += error("ERR the value is larger than 1 MiB: use GET");
    } else {
      output_ += item.exists ? bulk(item.value) : kNull;
    }
  }
  if (status != KVS_OK) {  // close, because clients do not expect an error between messages
    const bool is_refused = status == KVS_E_UNAUTHENTICATED || status == KVS_E_DENIED;
    const std::string ended = "the subscription has ended: ";
    const char* reason =
        status == KVS_E_BUSY ? "the client is too slow" : "changes are unavailable";
    output_ += is_refused ? failure(status, ended + "no access to '" + name + "'")
                          : error("ERR " + ended + reason);
    is_closing_ = true;
  }
  shared_from_this()->advance();
}

}  // namespace redis
