// Client calls that copy a whole store: snapshots and mirrors.
#include <algorithm>
#include <utility>

#include <kvstore/sdk/text/json.hpp>

#include "client_impl.hpp"
#include "percent.hpp"

namespace kvstore::client {
namespace {

// A snapshot file ends with a frame of type 2 that holds a checksum and a 16-byte payload.  See
// core/wire/README.md.
constexpr size_t kEndBytes = 1 + 4 + 4 + 16;
constexpr std::string_view kEndPrefix("\x02\x10\0\0\0", 5);

}  // namespace

Result<ResponseInfo> Client::save_snapshot(const ReadOptions& options, const ValueSink& sink) {
  std::string tail;  // the last kEndBytes bytes
  Call call = read_call(with_query(kApi + "/admin/snapshot", read_query(options)));
  call.reads_copy = true;
  call.request.headers.emplace_back("Accept", "application/octet-stream");
  call.request.progress_extends = true;
  call.request.sink = [&](uint64_t offset, std::string_view bytes) {
    if (offset == 0) tail.clear();
    tail.append(bytes.substr(bytes.size() - std::min(bytes.size(), kEndBytes)));
    if (tail.size() > kEndBytes) tail.erase(0, tail.size() - kEndBytes);
    return sink(offset, bytes);
  };
  auto response = impl_->run(call);
  if (!response) return response.error();
  if (tail.size() != kEndBytes || !tail.starts_with(kEndPrefix)) {
    return Error{
        ErrorKind::kUnreachable, "connection_lost",
        response->info.server + ": the snapshot is truncated; the server's log may say why"};
  }
  return response->info;
}

Result<std::string> Client::mirror_json(const std::string& verb, std::string_view document) {
  Call call = verb.empty() ? read_call(kApi + "/mirror")
                           : read_call(kApi + "/mirror/" + percent_encode(verb), "POST");
  call.request.progress_extends = true;
  return body_of(verb.empty() ? impl_->run(call) : impl_->run_text(call, document));
}

Result<TakenSnapshot> Client::take_snapshot() {
  auto response = impl_->run(read_call(kApi + "/admin/snapshot", "POST"));
  if (!response) return response.error();
  const Json document = sdk::parse_json<Json>(response->http.body);
  TakenSnapshot taken;
  for (auto [name, field] :
       {std::pair{"index", &taken.index}, std::pair{"term", &taken.term},
        std::pair{"revision", &taken.revision}, std::pair{"first_index", &taken.first_index}}) {
    const auto found = document.find(name);
    if (found == document.end() || !found->is_number_unsigned()) {
      return malformed(*response, "snapshot result");
    }
    *field = found->get<uint64_t>();
  }
  taken.info = response->info;
  return taken;
}

}  // namespace kvstore::client
