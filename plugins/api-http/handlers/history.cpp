// GET /api/v1/history: one page of the changes of a key or a range, newest first.
#include <algorithm>

#include "api/cursor.hpp"
#include "handlers/kv_list.hpp"
#include "handlers/kv_read.hpp"
#include "handlers/range_params.hpp"
#include "handlers/routes.hpp"
#include "text/json_text.hpp"
#include "text/watch_text.hpp"

namespace kvstore::http {
namespace {

constexpr uint64_t kDefaultHistoryLimit = 100;

Response history_response(const Context& context, const Reader& reader,
                          const kvs_history_options& options) {
  Response response;
  std::string& out = response.body;
  uint64_t count = 0;
  out.append("{\"events\":[");
  const sdk::HistoryPage page = reader.history(options, [&](const kvs_event& event) {
    if (count++ != 0) out.push_back(',');
    append_change_object(event, (options.flags & KVS_OP_KEYS_ONLY) == 0, &out);
  });
  append_number("],\"oldest_revision\":", page.oldest_revision, &out);
  append_page_end(reader.revision(), count,
                  api::make_cursor(context.engine.table(), reader.revision(), page.cursor), &out);
  return response;
}

Task<> handle_history(Context& context, const Request& request, Exchange& exchange) {
  const Params params(request.query, {"key", "prefix", "start", "end", "from_revision", "limit",
                                      "cursor", "prev", "keys_only", KVS_HTTP_READ_PARAMS});
  const Target target = parse_target(context, params);
  const uint64_t limit_max = context.config.max_list_items;
  kvs_history_options options{};
  options.range = target.to_abi();
  options.from_revision = params.unsigned_integer("from_revision").value_or(0);
  options.bytes_max = kPageBytes;
  options.limit =
      params.unsigned_integer("limit").value_or(std::min(kDefaultHistoryLimit, limit_max));
  if (options.limit == 0 || options.limit > limit_max)
    throw bad_request("parameter \"limit\" must be 1.." + std::to_string(limit_max));
  if (params.boolean("prev", false)) options.flags |= KVS_OP_PREV;
  if (params.boolean("keys_only", false)) options.flags |= KVS_OP_KEYS_ONLY;

  const kvs_call call = make_call(context, request, params);
  const std::string* cursor = params.text("cursor");
  api::PageStart start{{}, parse_read_options(params, context.config.default_read)};
  if (cursor != nullptr) start = api::open_cursor(*cursor, start.read);
  options.cursor = sdk::slice(start.position);
  const auto list = [&](const Reader& reader) {
    return history_response(context, reader, options);
  };
  Task<> page = exchange.respond_with_page(call, start.read, cursor != nullptr, std::ref(list));
  co_await page;
}

}  // namespace

void add_history_routes(Router* router) {
  Route history{"GET", "/api/v1/history", RouteClass::kData, "history", handle_history};
  history.may_wait = read_may_wait;
  router->add(history);
}

}  // namespace kvstore::http
