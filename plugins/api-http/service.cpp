#include "service.hpp"

#include <chrono>

#include <kvstore/sdk/text/ascii.hpp>
#include <kvstore/sdk/text/json.hpp>

#include <nlohmann/json.hpp>

#include "handlers/routes.hpp"
#include "session.hpp"
#include "text/json_text.hpp"

namespace kvstore::http {
namespace {

constexpr uint64_t kFetchIntervalNs = 10'000'000;
// Requests with bodies up to this size are bounded by their number alone.
constexpr uint64_t kSmallBodyBytes = 64 << 10;
// Memory charged for a response in pieces: one piece, and the buffer from which it was encoded.
constexpr uint64_t kSourceBytes = 2 << 20;
// The engine normally returns its status immediately. If it does not, the server must still start.
constexpr std::chrono::milliseconds kStatusWait{500};
// Send timeout for responses that no concurrency limit applies to.
constexpr uint64_t kUnlimitedSendMs = 2000;
constexpr size_t kShownClusterBytesMax = 64;  // length limit for a cluster id in a message
// Poco looks up a std::string, and a literal of this length would allocate for each request.
const std::string kBackgroundField = "X-Kvstore-Background";
const std::string kClusterField = "X-Kvstore-Cluster";
const std::string kEncodingField = "Content-Encoding";

// The error for a client that did not get `slots`.
ApiError saturated(const char* option, const ConcurrencyLimit& limit, uint64_t client,
                   uint64_t slots = 1, const char* what = " concurrent requests (") {
  const bool is_share = client != 0 && limit.used() + slots <= limit.limit();
  return error_from_status(KVS_E_BUSY,
                           (is_share ? "more than this credential's share of " : "more than ") +
                               std::to_string(limit.limit()) + what + option + ")");
}

// The error for a path without a route, or without one for this method.
ApiError unknown(std::string_view path, const Router::Match& match) {
  if (match.allow.empty()) {
    return ApiError(404, "unknown_route", "no route matches " + to_utf8(path.substr(0, 200)));
  }
  return ApiError(405, "method_not_allowed", "method not allowed: this path allows " + match.allow);
}

// Load balancers send OPTIONS to "/" as a health check. Browsers send it to any path as a
// preflight.
Response options_response(std::string_view path, const Router::Match& match) {
  const bool whole_server = path == "/" || path == "*";
  if (match.allow.empty() && !whole_server) throw unknown(path, match);
  Response response;
  response.status = 204;
  response.headers.add("Allow", whole_server ? "GET, HEAD, PUT, POST, DELETE" : match.allow);
  return response;
}

// Bodies are stored unchanged, so an encoded body would be stored with no record of its encoding.
void check_encoding(const Request& request) {
  const std::string_view encoding = request.header(kEncodingField);
  if (encoding.empty() || sdk::equal_ignoring_case(encoding, "identity")) return;
  throw ApiError(415, "unsupported_encoding",
                 "Content-Encoding \"" + to_utf8(encoding.substr(0, 100)) +
                     "\" is not supported: send the body without an encoding");
}

Router served_routes(const Config& config) {
  Router router = all_routes();
  if (config.ui) add_console_routes(&router);
  return router;
}

struct Limit {
  ConcurrencyLimit* slots = nullptr;  // null: unlimited
  const char* option = "";
};

bool is_half_used(const ConcurrencyLimit& slots) {
  return slots.used() > slots.limit() / 2;
}

// Only the engine knows users, so each credential has a share. Returns 0 without one.
uint64_t client_of(const Request& request) {
  std::string_view name = request.header("Authorization");
  // The token of an issuer is long, and ends with its signature.
  constexpr size_t kTailBytes = 96;
  name.remove_prefix(name.size() - std::min(name.size(), kTailBytes));
  for (const char blank : {' ', '\t'})  // the scheme has many spellings
    name.remove_prefix(name.rfind(blank) + 1);
  if (name.empty()) name = request.principal;
  return name.empty() ? 0 : std::hash<std::string_view>()(name);
}

net::Load requests_of(const sdk::Host& host, std::string_view instance_name, const char* name,
                      uint64_t limit) {
  return net::Load(host, "kvstore_http_requests_open", "Requests in progress.", instance_name,
                   std::string(",class=\"") + name + "\"", limit);
}

}  // namespace

Service::Service(const api::Setup& setup, const Config& options)
    : Context(setup, options),
      router_(served_routes(config)),
      metrics_(host, router_, setup.name),
      data_load_(requests_of(host, setup.name, "data", config.max_data_requests)),
      waiting_load_(requests_of(host, setup.name, "administration", config.max_waiting_requests)),
      watch_load_(requests_of(host, setup.name, "watch", config.max_watches)),
      data_requests_(config.max_data_requests, &data_load_),
      waiting_requests_(config.max_waiting_requests, &waiting_load_),
      watches_(config.max_watches, &watch_load_),
      body_bytes_(config.max_body_bytes) {
  if (keyspaces.own() != KVS_KEYSPACE_DEFAULT) return;
  fetch_status();
  std::unique_lock lock(status_->mutex);
  status_->arrival.wait_for(lock, kStatusWait, [this] { return status_->has_arrived; });
}

void Service::announce(const std::string& address, const net::ServerTls& tls) const {
  const std::string url = (tls.is_off() ? "http://" : "https://") + address;
  host.log(KVS_LEVEL_INFO, "listening on " + url);
  if (config.ui) host.log(KVS_LEVEL_INFO, "the web console is at " + url + "/ui/");
}

std::unique_ptr<net::Session> Service::open_session(std::string_view /*start*/,
                                                    net::SessionContext context) {
  return std::make_unique<Session>(this, std::move(context));
}

std::string Service::refusal(const char* option, uint64_t limit) {
  ApiError error(503, "busy",
                 "more than " + std::to_string(limit) + " connections (" + option + ")");
  error.retryable = true;
  error.retry_after_s = 1;
  std::string text;
  net::append_response(error_response(error), {}, &text);
  return text;
}

Admission Service::admit(Request* request) {
  Admission admission;
  admission.started_ns = host.now_ns();
  const std::string& method = request->head.getMethod();
  admission.is_background = method == "GET" && request->header(kBackgroundField) == "true";
  const Router::Match match = router_.match(method, request->path);
  request->keyspace = match.keyspace.empty() ? keyspaces.own() : match.keyspace;
  admission.keyspace = states_.find(request->keyspace);
  request->group = admission.keyspace->group;
  admission.fields = web_access.response_fields(request->head, match.allow);
  try {
    if (const auto refusal = web_access.check(request->head, request->is_encrypted)) {
      throw ApiError(refusal->http_status, refusal->code, to_utf8(refusal->what()));
    }
    if (method == "OPTIONS") {
      admission.response = options_response(request->path, match);
      return admission;
    }
    if (match.route == nullptr) throw unknown(request->path, match);
    admission.route = match.route;
    admission.client = share_of(*request);
    request->tail = match.tail;
    check_and_enter(*request, &admission);
  } catch (const ApiError& e) {
    admission.response = error_response(e);
    // RFC 9110, 15.5.6 and 15.5.16: tell the client what is accepted instead.
    Poco::Net::NameValueCollection& headers = admission.response->headers;
    if (e.code == "method_not_allowed") headers.add("Allow", match.allow);
    if (e.code == "unsupported_encoding") headers.add("Accept-Encoding", "identity");
  }
  return admission;
}

// Shares apply only in the last quarter of a limit, and in `default` only while auth is on. The
// engine is asked from the end of the first quarter, so that its response arrives in time.
uint64_t Service::share_of(const Request& request) {
  const uint64_t client = client_of(request);
  if (request.group != 0) return client ^ request.group;
  if (client == 0) return 0;
  for (const auto* limit : {&data_requests_, &waiting_requests_, &watches_, &body_bytes_}) {
    if (limit->used() > limit->limit() / 4) fetch_status();
  }
  return status_->is_auth_enforced.load(std::memory_order_relaxed) ? client : 0;
}

// A client can specify the cluster id, so that no other cluster executes its request.
void Service::check_cluster(const Request& request, const Admission& admission) {
  if (request.group == KeyspaceState::kMissing) return;  // the engine reports that
  const Route& route = *admission.route;
  // Always fetched, because the response needs it.
  const std::string_view own = cluster_id(*admission.keyspace);
  const std::string_view wanted = request.header(kClusterField);
  if (wanted.empty()) return;
  if (own == wanted) return;
  if (!own.empty()) {
    const std::string subject =
        request.group == 0 ? "this node" : "the keyspace '" + std::string(request.keyspace) + "'";
    throw ApiError(421, "wrong_cluster",
                   subject + " belongs to cluster " + std::string(own) + ", not to cluster " +
                       to_utf8(wanted.substr(0, kShownClusterBytesMax)));
  }
  // The node may have just joined any cluster. Serve only requests for its status and health.
  const bool is_about_node = route.route_class == RouteClass::kProbe ||
                             (route.route_class == RouteClass::kWaiting && route.method == "GET");
  if (is_about_node) return;
  throw error_from_status(KVS_E_UNREACHABLE, "this node does not belong to a cluster yet");
}

void Service::check_and_enter(const Request& request, Admission* admission) {
  const Route& route = *admission->route;
  check_cluster(request, *admission);
  check_encoding(request);
  Limit limit;
  if (route.route_class == RouteClass::kData) {
    limit = {&data_requests_, "max_data_requests"};
    reserve_body(route, request, admission);
  } else if (route.route_class == RouteClass::kWaiting) {
    limit = {&waiting_requests_, "max_waiting_requests"};
  } else if (route.route_class == RouteClass::kWatch) {
    limit = {&watches_, "max_watches"};
  }
  if (limit.slots != nullptr) {
    admission->permit = Permit::acquire(limit.slots, admission->client);
    if (!admission->permit.is_held() && (route.may_wait == nullptr || route.may_wait(request))) {
      throw saturated(limit.option, *limit.slots, admission->client);
    }
  }
  if (route.check_head != nullptr) route.check_head(*this, request);
  if (route.body_bytes_max == 0 || route.is_anonymous) return;
  admission->awaits_user = route.route_class == RouteClass::kWaiting
                               ? is_half_used(waiting_requests_)
                               : admission->body.is_held() && is_half_used(body_bytes_);
}

// Many bodies can arrive at once, because they hold no thread. Limit their total size as well.
void Service::reserve_body(const Route& route, const Request& request, Admission* admission) {
  const uint64_t length = request.content_length.value_or(route.body_bytes_max);
  if (length <= kSmallBodyBytes || route.body_bytes_max == 0) return;
  // An upload holds two parts in memory.
  admission->body = reserve_bytes(length > route.body_bytes_max ? 2 * route.body_bytes_max : length,
                                  admission->client);
}

Permit Service::reserve_bytes(uint64_t bytes, uint64_t client) {
  if (bytes <= kSmallBodyBytes) return {};
  Permit permit = Permit::acquire(&body_bytes_, client, bytes);
  if (permit.is_held()) return permit;
  throw saturated("max_body_bytes", body_bytes_, client, bytes,
                  " bytes of request and response bodies in progress (");
}

void Service::bound_response(const Request& request, Admission* admission, Response* response) {
  if (admission->route == nullptr || admission->route->route_class != RouteClass::kData) return;
  admission->body.release();  // the request body
  const uint64_t bytes = response->more_bytes != 0u ? kSourceBytes : response->body.size();
  try {
    admission->body = reserve_bytes(bytes, admission->client);
  } catch (const ApiError& e) {
    if (request.head.getMethod() == "GET") *response = error_response(e);
  }
}

void Service::send(const Admission& admission, const Response& response,
                   net::HttpSession* session) {
  const auto state = admission.keyspace ? admission.keyspace : states_.find(keyspaces.own());
  KeyspaceState& keyspace = *state;
  const uint64_t term = newest(&keyspace.newest_term, response.term);
  const uint64_t revision = newest(&keyspace.newest_revision, response.revision);
  const std::string_view id = cluster_id(keyspace);
  const auto append_common = [&](net::ResponseHead* head) {
    head->append(admission.fields);
    if (response.status != 401) {  // a client without a user learns nothing about the cluster
      if (revision != 0) head->append("X-Kvstore-Revision", std::to_string(revision));
      if (term != 0) head->append("X-Kvstore-Term", std::to_string(term));
    }
    if (!node_name.empty()) head->append("X-Kvstore-Node", node_name);
    if (!id.empty()) head->append(kClusterField, id);
  };
  const bool is_limited = admission.route != nullptr && !admission.response &&
                          admission.route->route_class != RouteClass::kProbe;
  session->set_send_timeout(
      std::min(config.send_timeout_ms, is_limited ? UINT64_MAX : kUnlimitedSendMs));
  session->respond(response, std::ref(append_common));
}

void Service::count(const Admission& admission, int http_status, const std::string& error_code) {
  if (admission.is_background) return metrics_.count_background(http_status, error_code);
  metrics_.count(admission.route, http_status, error_code, host.now_ns() - admission.started_ns);
}

void Service::count_part(const Admission& admission, std::string_view route, const Response& part) {
  metrics_.count(&*std::ranges::find(router_.routes(), route, &Route::name), part.status,
                 part.error_code, host.now_ns() - admission.started_ns);
}

void Service::fetch_cluster_id() {
  fetch_status();  // its result may come too late for this request
  try {
    std::string id = keyspaces.describe(KVS_KEYSPACE_DEFAULT).at("cluster_id");
    // An instance for another keyspace gets no status.  Its keyspace is known only from data.
    const bool has_data = keyspaces.group_of(keyspaces.own()) != 0;
    std::lock_guard lock(status_->mutex);
    status_->cluster_id.set(std::move(id), has_data);
  } catch (const EngineError&) {
    // A host without keyspaces has the id only in its status.
  }
}

void Service::fetch_status() {
  const uint64_t now = host.now_ns();
  uint64_t after = next_fetch_ns_.load(std::memory_order_relaxed);
  if (now < after || !next_fetch_ns_.compare_exchange_strong(after, now + kFetchIntervalNs)) return;
  // The plugin's own calls go to its own keyspace.
  if (keyspaces.own() != KVS_KEYSPACE_DEFAULT)
    return status_->is_auth_enforced.store(true, std::memory_order_relaxed);
  const auto take = [known = status_](const kvs_result& result) {
    sdk::guard(nullptr, [&] {
      if (result.status != KVS_OK) return;
      auto status = sdk::parse_json<nlohmann::json>(sdk::view(result.json));
      std::string id = status.value("cluster_id", "");
      known->is_auth_enforced.store(status.value("auth_enforced", false),
                                    std::memory_order_relaxed);
      std::lock_guard lock(known->mutex);
      // The id goes into a header field.
      if (id.find_first_of("\r\n") == std::string::npos)
        known->cluster_id.set(std::move(id), /*has_data=*/status["last_index"] != 0);
      known->has_arrived = true;
      known->arrival.notify_all();
    });
  };
  try {
    engine.control(nullptr, "cluster.status", R"({"local":true})", take);
  } catch (const EngineError&) {
    // A later request asks again.
  }
}

uint64_t Service::newest(std::atomic<uint64_t>* seen, uint64_t own) {
  uint64_t newest = seen->load(std::memory_order_relaxed);
  while (own > newest && !seen->compare_exchange_weak(newest, own)) {
  }
  return own != 0 ? own : newest;
}

}  // namespace kvstore::http
