// GET /api/v1/kv: one page of items as a JSON document. See kv_stream.cpp for NDJSON, and
// kv_browse.cpp for groups and searches.
#include "handlers/kv_list.hpp"

#include <algorithm>

#include "api/cursor.hpp"
#include "handlers/kv_common.hpp"
#include "handlers/kv_read.hpp"
#include "handlers/range_params.hpp"
#include "handlers/routes.hpp"
#include "text/fold_case.hpp"
#include "text/json_text.hpp"
#include "text/key_range.hpp"

namespace kvstore::http {
namespace {

constexpr uint64_t kDefaultLimit = 1000;
// Default timeout of a scan.
constexpr uint64_t kDefaultScanNs = 30'000'000'000;
// Number of keys counted between deadline checks.
constexpr uint64_t kCountStep = 10000;
constexpr uint64_t kPreviewBytesMax = 1024;

// Throws unless the response is a page, which the parameter `name` needs.
void require_page(const Params& params, const std::string& name, bool lines) {
  if (!lines && !params.boolean("count_only", false)) return;
  throw bad_request("parameter \"" + name + "\" cannot be combined with " +
                    (lines ? "Accept: application/x-ndjson" : "count_only") +
                    ": read the pages with \"cursor\" instead");
}

// Returns the parameter "separator" or "contains", or an empty string if it is absent.
std::string parse_pattern(const Context& context, const Params& params, const std::string& name,
                          bool lines) {
  const std::string* pattern = params.text(name);
  if (pattern == nullptr) return {};
  const std::string subject = "parameter \"" + name + "\" ";
  if (pattern->empty() || pattern->size() > context.config.max_key_bytes) {
    throw bad_request(subject + "has " + std::to_string(pattern->size()) + " bytes: use 1 to " +
                      std::to_string(context.config.max_key_bytes) + " (max_key_bytes)");
  }
  require_page(params, name, lines);
  return *pattern;
}

void parse_browsing(const Context& context, const Params& params, bool lines, ListPlan* plan) {
  plan->separator = parse_pattern(context, params, "separator", lines);
  plan->contains = parse_pattern(context, params, "contains", lines);
  if (!plan->separator.empty() && !plan->contains.empty()) {
    throw bad_request("parameter \"separator\" cannot be combined with \"contains\"");
  }
  if (const std::string* prefix = params.text("prefix")) plan->prefix_bytes = prefix->size();
  if (const std::string* in = params.text("in")) {
    if (plan->contains.empty()) throw bad_request("parameter \"in\" requires \"contains\"");
    if (*in != "keys" && *in != "values") {
      throw bad_request("parameter \"in\" must be keys or values");
    }
    plan->in_values = *in == "values";
  }
  plan->ignores_case = params.boolean("ignore_case", false);
  if (plan->ignores_case) {
    if (plan->contains.empty())
      throw bad_request("parameter \"ignore_case\" requires \"contains\"");
    plan->contains = fold_case(plan->contains);
  }
  plan->counts = params.boolean("counts", false);
  if (plan->counts) require_page(params, "counts", lines);
  if (plan->counts && !context.engine.is_complete())
    throw error_from_status(KVS_E_UNSUPPORTED, "parameter \"counts\" needs a newer server");
  plan->preview_bytes = params.unsigned_integer("preview");
  if (plan->preview_bytes) {
    require_page(params, "preview", lines);
    if (*plan->preview_bytes > kPreviewBytesMax)
      throw bad_request("parameter \"preview\" must be 0.." + std::to_string(kPreviewBytesMax));
    plan->keys_only = true;
  }
}

// Shrinks plan->rest to the keys after the cursor. Returns false if the cursor is invalid.
bool apply_cursor(const std::string& cursor, ListPlan* plan) {
  const api::PageStart start = api::open_cursor(cursor, plan->read);
  plan->read = start.read;
  const auto last = decode_cursor(plan->range, start.position);
  if (!last) return false;
  const std::string_view group = plan->group_of(*last);
  if (!group.empty()) return plan->rest.continue_after_prefix(group);
  plan->rest.continue_after(*last);
  return true;
}

ListPlan parse_plan(const Context& context, const Params& params, bool lines) {
  ListPlan plan;
  plan.engine = context.engine.table();
  plan.range = parse_range(params);
  plan.range.reverse = params.boolean("reverse", false);
  plan.rest = plan.range;
  plan.keys_only = params.boolean("keys_only", false);
  const uint64_t limit_max = context.config.max_list_items;
  const auto limit = params.unsigned_integer("limit");
  plan.limit = limit.value_or(lines ? 0 : std::min(kDefaultLimit, limit_max));
  if (limit && (*limit == 0 || (*limit > limit_max && !lines))) {
    throw bad_request("parameter \"limit\" must be 1.." + std::to_string(limit_max));
  }
  parse_browsing(context, params, lines, &plan);
  plan.read = parse_read_options(params, context.config.default_read);
  const std::string* cursor = params.text("cursor");
  if (cursor != nullptr && !apply_cursor(*cursor, &plan)) {
    throw ApiError(400, "invalid_cursor",
                   "parameter \"cursor\" does not belong to this range and direction");
  }
  return plan;
}

// Scans until it finds an item or the range ends: an empty page would look like the end of the
// list.
Response page_response(const Context& context, ListPlan plan, const Reader& reader,
                       uint64_t deadline_ns) {
  if (plan.browses()) return browse_response(context, std::move(plan), reader, deadline_ns);
  Response response;
  std::string& out = response.body;
  std::string last_key;
  uint64_t count = 0;
  out.append("{\"items\":[");
  const auto take = [&](const kvs_item& item) {
    if (count++ != 0) out.push_back(',');
    append_item(item, !plan.keys_only, &out);
    last_key = sdk::view(item.key);
    return true;
  };
  bool more = true;
  while (more && count == 0) {
    more = reader.scan(&plan.rest, plan.keys_only, plan.limit, kPageBytes, take);
    if (more && count == 0) check_deadline(context, deadline_ns);
  }
  out.push_back(']');
  const uint64_t revision = reader.revision();
  append_page_end(revision, count, more ? plan.cursor_after(last_key, revision) : "", &out);
  return response;
}

Response count_response(const Context& context, ListPlan plan, const Reader& reader,
                        uint64_t deadline_ns, bool lines) {
  uint64_t count = 0;
  const auto take = [&count](const kvs_item&) {
    ++count;
    return true;
  };
  do {
    check_deadline(context, deadline_ns);
  } while (reader.scan(&plan.rest, true, kCountStep, kPageBytes, take));
  Response response;
  if (lines) {
    response.content_type = kLinesType;
    append_end_line(reader.revision(), count, "", &response.body);
    return response;
  }
  append_number("{\"count\":", count, &response.body);
  append_number(",\"revision\":", reader.revision(), &response.body);
  response.body.append("}\n");
  return response;
}

Task<> handle_kv_list(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {"prefix", "start", "end", "limit", "cursor", "keys_only",
                                      "count_only", "reverse", "separator", "contains", "in",
                                      "ignore_case", "counts", "preview", KVS_HTTP_READ_PARAMS});
  const bool lines = request.accepts(kLinesType);
  const bool count_only = params.boolean("count_only", false);
  kvs_call call = make_call(context, request, params);
  const uint64_t now_ns = context.host.now_ns();
  const uint64_t deadline_ns = call.deadline_ns != 0 ? call.deadline_ns : now_ns + kDefaultScanNs;
  if (count_only) call.deadline_ns = deadline_ns;
  ListPlan plan = parse_plan(context, params, lines);
  const bool has_cursor = params.text("cursor") != nullptr;
  if (lines && !count_only) {
    Task<> stream =
        api::await_page(stream_list(exchange, call, &plan, deadline_ns - now_ns), has_cursor);
    co_await stream;
    co_return;
  }
  const auto list = [&](const Reader& reader) {
    return count_only ? count_response(context, std::move(plan), reader, deadline_ns, lines)
                      : page_response(context, std::move(plan), reader, deadline_ns);
  };
  Task<> page = exchange.respond_with_page(call, plan.read, has_cursor, std::ref(list));
  co_await page;
}

void append_count_and_cursor(uint64_t count, const std::string& cursor, std::string* out) {
  append_number(",\"count\":", count, out);
  out->append(",\"more\":").append(cursor.empty() ? "false" : "true");
  if (!cursor.empty()) {
    out->append(",\"cursor\":");
    append_json_string(cursor, out);
  }
}

}  // namespace

std::string ListPlan::cursor_after(std::string_view last_key, uint64_t revision) const {
  return api::make_cursor(engine, revision, encode_cursor(range, last_key));
}

void check_deadline(const Context& context, uint64_t deadline_ns) {
  if (context.host.now_ns() <= deadline_ns) return;
  throw error_from_status(KVS_E_TIMEOUT, "the scan took longer than the request's timeout");
}

void append_page_end(uint64_t revision, uint64_t count, const std::string& cursor,
                     std::string* out) {
  append_count_and_cursor(count, cursor, out);
  append_number(",\"revision\":", revision, out);
  out->append("}\n");
}

void append_end_line(uint64_t revision, uint64_t count, const std::string& cursor,
                     std::string* out) {
  append_number("{\"end\":true,\"revision\":", revision, out);
  append_count_and_cursor(count, cursor, out);
  out->append("}\n");
}

void add_kv_list_routes(Router* router) {
  Route list{"GET", "/api/v1/kv", RouteClass::kData, "kv_list", handle_kv_list};
  list.may_wait = read_may_wait;
  router->add(list);
}

}  // namespace kvstore::http
