#include <algorithm>
#include <cstring>

#include <kvstore/client/client.hpp>

#include "client_impl.hpp"
#include "codec.hpp"
#include "item_lines.hpp"
#include "percent.hpp"
#include "txn_codec.hpp"

namespace kvstore::client {
namespace {

// Another program on the port may answer everything with 200.  A proxy may remove the headers.
bool confirms_write(const Response& response) {
  if (!response.info.node.empty() || response.info.revision != 0) return true;
  const auto document = parse_object(response.http.body);
  return document && document->contains("revision");
}

constexpr size_t kServersMax = 64;
constexpr uint64_t kPageItems = 1000;

std::string key_target(std::string_view key) {
  return kApi + "/kv/" + percent_encode(key);
}

std::string quoted(uint64_t revision) {
  return '"' + std::to_string(revision) + '"';
}

void add_condition(const Condition& condition, Headers& headers) {
  if (condition.mod_revision) headers.emplace_back("If-Match", quoted(*condition.mod_revision));
  if (condition.absent) headers.emplace_back("If-None-Match", "*");
}

std::string lifetime_query(const Lifetime& lifetime) {
  std::string query;
  if (lifetime.lease != 0) query += "&lease=" + std::to_string(lifetime.lease);
  if (lifetime.ttl.count() != 0) query += "&ttl=" + std::to_string(lifetime.ttl.count()) + "ms";
  return query;
}

std::string list_query(const ListOptions& options, uint64_t limit) {
  std::string query = read_query(options.read);
  if (!options.prefix.empty()) query += "&prefix=" + percent_encode(options.prefix);
  if (limit != 0) query += "&limit=" + std::to_string(limit);
  if (options.keys_only) query += "&keys_only=true";
  if (options.reverse) query += "&reverse=true";
  return query;
}

std::string read_range_query(const KeyRange& range) {
  return range.kind == KeyRange::Kind::kAll ? "" : "&" + range_query(range);
}

std::string history_query(const KeyRange& range, const HistoryOptions& options,
                          const ReadOptions& read) {
  std::string query = read_query(read);
  query += range.kind == KeyRange::Kind::kKey ? "&key=" + percent_encode(range.key)
                                              : read_range_query(range);
  if (options.from_revision != 0)
    query += "&from_revision=" + std::to_string(options.from_revision);
  if (options.with_prev) query += "&prev=true";
  if (options.keys_only) query += "&keys_only=true";
  return query;
}

constexpr const char* kStuckCursor = "next page: the cursor did not advance";
constexpr const char* kClusterIdExample = "0f3a2b1c-5d4e-4f60-8a7b-9c0d1e2f3a4b";

// Checks for the servers' format: groups of lowercase hexadecimal digits.
bool is_cluster_id(std::string_view text) {
  const std::string_view example = kClusterIdExample;
  return std::equal(text.begin(), text.end(), example.begin(), example.end(),
                    [](char c, char like) {
                      const bool digit = (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
                      return like == '-' ? c == '-' : digit;
                    });
}

}  // namespace

ValueSource ValueSource::of(std::string_view value) {
  return {value.size(), [value](uint64_t offset, char* buffer, size_t capacity) {
            const size_t count = std::min(capacity, value.size() - static_cast<size_t>(offset));
            std::memcpy(buffer, value.data() + offset, count);
            return count;
          }};
}

Client::Client(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Client::Client(Client&&) noexcept = default;
Client& Client::operator=(Client&&) noexcept = default;
Client::~Client() = default;

Result<Client> Client::create(const ClientOptions& options) {
  const auto shared = SharedState::create(options);
  if (!shared) return shared.error();
  return create(options, *shared);
}

Result<Client> Client::create(const ClientOptions& options, const SharedState& shared) {
  if (options.servers.empty()) return invalid_argument("no server specified");
  if (options.servers.size() > kServersMax) {
    return invalid_argument("more than " + std::to_string(kServersMax) + " servers specified");
  }
  if (options.timeout < std::chrono::milliseconds(1) || options.timeout > std::chrono::hours(1)) {
    return invalid_argument("the timeout must be between 1 ms and 1 h");
  }
  if (!options.cluster.empty() && options.cluster != kFirstCluster &&
      !is_cluster_id(options.cluster)) {
    return invalid_argument("'" + options.cluster + "' is not a cluster id such as " +
                            kClusterIdExample + ": see cluster_id in the cluster status");
  }
  std::vector<Endpoint> endpoints;
  for (const std::string& server : options.servers) {
    auto endpoint = parse_endpoint(server, !options.tls.empty());
    if (!endpoint) return endpoint.error();
    endpoints.push_back(std::move(*endpoint));
  }
  return Client(std::make_unique<Impl>(std::move(endpoints), shared, options));
}

void Client::limit_calls(CallLimits limits) {
  impl_->set_limits(std::move(limits));
}

Result<PutResult> Client::put(std::string_view key, const ValueSource& value,
                              const Condition& condition, const Lifetime& lifetime,
                              const RequestId& request) {
  if (key.empty()) return invalid_argument("the key is empty");
  if (lifetime.lease != 0 && lifetime.ttl.count() != 0) {
    return invalid_argument("a key cannot have both a lease and a TTL");
  }
  Call call = write_call("PUT", with_query(key_target(key), lifetime_query(lifetime)));
  call.request.headers.emplace_back("Content-Type", "application/octet-stream");
  add_condition(condition, call.request.headers);
  if (auto error = impl_->identify(&call, request)) return *error;
  call.request.body = &value;
  auto response = impl_->run(call);
  if (!response) return response.error();
  if (!confirms_write(*response)) return malformed(*response, "put result");
  return PutResult{response->info.revision, response->info};
}

Result<PutResult> Client::put(std::string_view key, std::string_view value,
                              const Condition& condition, const Lifetime& lifetime,
                              const RequestId& request) {
  return put(key, ValueSource::of(value), condition, lifetime, request);
}

Result<GetResult> Client::get(std::string_view key, const ReadOptions& options) {
  if (key.empty()) return invalid_argument("the key is empty");
  Call call = key_read_call(key_target(key), read_query(options));
  call.request.headers.emplace_back("Accept", "application/json");
  auto response = impl_->run(call);
  if (!response) return response.error();
  auto item = parse_item(response->http.body);
  if (!item) return malformed(*response, "key-value item");
  return GetResult{std::move(*item), response->info};
}

Result<GetResult> Client::get(std::string_view key, const ReadOptions& options,
                              const ValueSink& sink) {
  if (key.empty()) return invalid_argument("the key is empty");
  Call call = key_read_call(key_target(key), read_query(options));
  call.request.headers.emplace_back("Accept", "application/octet-stream");
  call.request.sink = sink;
  call.request.on_size = options.on_size;
  call.request.progress_extends = true;
  auto response = impl_->run(call);
  if (!response) return response.error();
  GetResult result;
  result.item.key = key;
  result.item.mod_revision = read_etag(response->http);
  result.info = response->info;
  return result;
}

Result<DeleteResult> Client::del(std::string_view key, const Condition& condition,
                                 const RequestId& request) {
  if (key.empty()) return invalid_argument("the key is empty");
  Call call = write_call("DELETE", key_target(key));
  add_condition(condition, call.request.headers);
  if (auto error = impl_->identify(&call, request)) return *error;
  auto response = impl_->run(call);
  if (!response) return response.error();
  const auto document = parse_object(response->http.body);
  if (!document || !confirms_write(*response)) return malformed(*response, "delete result");
  return DeleteResult{get_number(*document, "deleted"), response->info};
}

Result<ListPage> Client::read_page(std::string query, const std::string& cursor) {
  if (!cursor.empty()) query += "&cursor=" + percent_encode(cursor);
  auto response = impl_->run(key_read_call(kApi + "/kv", std::move(query)));
  auto page = parse_response(response, parse_page, "list of keys");
  if (page && !cursor.empty() && page->cursor == cursor) return malformed(*response, kStuckCursor);
  return page;
}

Result<ListPage> Client::list_page(const KeyRange& range, const ReadOptions& read,
                                   const std::string& cursor) {
  return read_page(
      read_query(read) + read_range_query(range) + "&limit=" + std::to_string(kPageItems), cursor);
}

Result<ListResult> Client::count(const KeyRange& range, const ReadOptions& read) {
  const std::string query = read_query(read) + read_range_query(range) + "&count_only=true";
  auto response = impl_->run(key_read_call(kApi + "/kv", query));
  if (!response) return response.error();
  const auto document = parse_object(response->http.body);
  if (!document || !document->contains("count")) return malformed(*response, "count of keys");
  return ListResult{get_number(*document, "count"), false, response->info};
}

Result<bool> Client::fetch_value(Item* item, uint64_t revision) {
  if (!item->value_omitted) return false;
  const auto got =
      get(item->key, pinned_at(revision), [&](uint64_t offset, std::string_view bytes) {
        item->value.replace(offset, std::string::npos, bytes);
        return true;
      });
  if (!got) return got.error();
  item->value_omitted = false;
  return true;
}

Result<ListResult> Client::list(const ListOptions& given, const ItemSink& sink) {
  ListOptions options = given;
  ListResult result;
  std::string cursor;
  while (true) {
    const uint64_t left = options.limit == 0 ? kPageItems : options.limit - result.count;
    auto page = read_page(list_query(options, std::min(left, kPageItems)), cursor);
    if (!page) return page.error();
    result.info = page->info;
    options.read = pinned_at(page->info.revision);
    for (Item& item : page->items) {
      const bool has_value = options.with_large_values && !options.keys_only;
      const auto fetched = has_value ? fetch_value(&item, page->info.revision) : false;
      if (!fetched) return fetched.error();
      if (!sink(item)) return Error{ErrorKind::kCancelled, "cancelled", "stopped by the caller"};
      ++result.count;
    }
    if (page->cursor.empty()) return result;
    cursor = std::move(page->cursor);
    result.more = options.limit != 0 && result.count >= options.limit;
    if (result.more) return result;
  }
}

Result<HistoryResult> Client::history(const KeyRange& range, const HistoryOptions& options,
                                      const ChangeSink& sink) {
  if (range.kind == KeyRange::Kind::kKey && range.key.empty())
    return invalid_argument("the key is empty");
  const uint64_t limit = options.limit == 0 ? UINT64_MAX : options.limit;
  HistoryResult result;
  uint64_t replaced = 0;
  std::string cursor;
  ReadOptions read;
  read.consistency = options.consistency;
  read.revision = options.revision;
  do {
    std::string query = history_query(range, options, read);
    query += "&limit=" + std::to_string(std::min(limit - result.count, kPageItems));
    if (!cursor.empty()) query += "&cursor=" + percent_encode(cursor);
    auto response = impl_->run(key_read_call(kApi + "/history", std::move(query)));
    if (!response) return response.error();
    auto page = parse_history(response->http.body);
    if (!page) return malformed(*response, "history");
    if (!cursor.empty() && page->cursor == cursor) return malformed(*response, kStuckCursor);
    if (cursor.empty()) result.info = response->info;
    read = pinned_at(result.info.revision);
    result.oldest_revision = page->oldest_revision;
    for (Change& change : page->changes) {
      // The version that a compaction kept is readable only at a later revision.
      uint64_t revision = change.revision;
      if (revision < page->oldest_revision)
        revision = replaced != 0 ? replaced - 1 : result.info.revision;
      replaced = change.revision;
      const bool has_value =
          change.kind == ChangeKind::kPut && options.with_large_values && !options.keys_only;
      const auto fetched = has_value ? fetch_value(&change.item, revision) : false;
      if (!fetched) return fetched.error();
      ++result.count;
      result.more = !sink(change);
      if (result.more) return result;
    }
    cursor = std::move(page->cursor);
    result.more = !cursor.empty();
  } while (result.more && result.count < limit);
  return result;
}

Result<WatchEnd> Client::watch(const WatchOptions& given, const ChangeSink& sink) {
  WatchOptions options = given;
  // Call the caller's own object, which may have state.
  if (given.on_progress) options.on_progress = std::cref(given.on_progress);
  if (!options.key.empty() && !options.prefix.empty()) {
    return invalid_argument("a watch takes a key or a prefix, not both");
  }
  if (options.reconnect_timeout < std::chrono::milliseconds(1) ||
      options.idle_timeout < std::chrono::milliseconds(1)) {
    return invalid_argument(
        "the watch options reconnect_timeout and idle_timeout must be at least 1 ms");
  }
  Client reader(impl_->for_background());
  const CallLimits limits{{}, impl_->limits().cancel};
  reader.limit_calls(limits);
  const auto read_patiently = [&](auto read) {
    if (!options.reconnects || !impl_->has_succeeded()) return read();
    return outlast({deadline_after(options.reconnect_timeout), limits.cancel}, read);
  };
  if (options.from_revision == 0) {  // a server that lags would deliver old changes
    const auto revision = read_patiently([&] { return reader.impl_->caller().read_revision(); });
    if (!revision) return revision.error();
    options.from_revision = *revision + 1;
  }
  Result<bool> fetched = false;
  auto end = impl_->watch(options, [&](const Change& change) {
    if (change.kind != ChangeKind::kPut || !change.item.value_omitted || !options.with_large_values)
      return sink(change);
    Change whole = change;
    fetched = read_patiently([&] { return reader.fetch_value(&whole.item, change.revision); });
    return fetched.ok() && sink(whole);
  });
  if (!fetched) return fetched.error();
  return end;
}

Result<ListResult> Client::stream(const ListOptions& options, const ItemSink& sink) {
  ItemLines lines(&sink);
  Call call = key_read_call(kApi + "/kv", list_query(options, options.limit));
  call.request.headers.emplace_back("Accept", "application/x-ndjson");
  call.request.progress_extends = true;
  bool again = false;
  call.request.sink = [&](uint64_t offset, std::string_view bytes) {
    // After a failover the stream restarts, which is safe only if nothing was delivered.
    if (offset == 0 && lines.count() == 0) lines = ItemLines(&sink);
    again = offset == 0 && lines.count() > 0;
    return !again && lines.feed(bytes);
  };
  auto response = impl_->run(call);
  if (lines.error()) return *lines.error();
  if (again || (response && !lines.ended())) {
    return Error{ErrorKind::kUnreachable, "connection_lost",
                 "the stream was interrupted after " + std::to_string(lines.count()) + " keys"};
  }
  if (!response) return response.error();
  ListResult result{lines.count(), lines.more(), response->info};
  result.info.revision = lines.revision();
  return result;
}

Result<ClusterStatus> Client::status(bool with_health) {
  Call call = read_call(kApi + "/cluster/status" + (with_health ? "?health=true" : ""));
  // A new or wiped node knows nothing of the cluster, but it can say why.  A host-only node may
  // know neither the leader nor the health of the members.
  call.is_incomplete = [](const HttpResponse& http) {
    const auto found = parse_status(http.body);
    return found && (found->members.empty() || (found->role == "host" && found->source == "local"));
  };
  call.fullness = [](const HttpResponse& http) {
    return parse_status(http.body).value_or(ClusterStatus()).members.size();
  };
  return parse_response(impl_->run(call), parse_status, "cluster status");
}

Result<AddResult> Client::add_member(const std::string& name, const std::string& address,
                                     bool learner) {
  Json document = {{"node_id", name}, {"address", address}};
  if (learner) document["learner"] = true;
  return admit(text_of(document));
}

Result<AddResult> Client::add_host(const std::string& name, const std::string& address) {
  return admit(text_of({{"node_id", name}, {"address", address}, {"host_only", true}}));
}

Result<AddResult> Client::admit(std::string_view document) {
  auto response = impl_->run_text(write_call("POST", kApi + "/cluster/nodes"), document);
  return parse_response(response, parse_add, "member add result");
}

Result<AddResult> Client::promote_member(const std::string& name) {
  const auto now = status();
  if (!now) return now.error();
  for (const Member& member : now->members) {
    // Adding the member again as a voter promotes it.
    if (member.node_id == name) return add_member(name, member.address, false);
  }
  return Error{ErrorKind::kNotFound, "not_a_member", "no member has this name"};
}

Result<ResponseInfo> Client::remove_member(const std::string& name, bool force) {
  if (name.empty()) return invalid_argument("the member's name is empty");
  const std::string target = kApi + "/cluster/nodes/" + percent_encode(name);
  return info_of(impl_->run(write_call("DELETE", target + (force ? "?force=true" : ""))));
}

Result<ResponseInfo> Client::transfer_leader(const std::string& name) {
  return info_of(
      impl_->run_json(write_call("POST", kApi + "/cluster/leader"), {{"node_id", name}}));
}

Result<std::string> Client::raise_feature_level() {
  return body_of(impl_->run(write_call("POST", kApi + "/admin/raise-level")));
}

Result<std::string> Client::top_json(const std::string& sort) {
  return request_json("GET", kApi + "/cluster/top?sort=" + percent_encode(sort), {});
}

Result<Health> Client::health() {
  Call call = read_call(kApi + "/health");
  call.accepted_status = 503;
  return parse_response(impl_->run(call), parse_health, "health document");
}

Result<std::string> Client::metrics() {
  return body_of(impl_->run(read_call(kApi + "/metrics")));
}

}  // namespace kvstore::client
