// etcd's Range: filters, order, limit and count.
#pragma once

#include <etcd/kv.pb.h>

#include "etcd/protocol.hpp"

namespace kvstore::grpc::etcd {

class LateValues;

// Returns true if the response has the items of a range, sorted by key in either direction.
bool lists_in_key_order(const pb::RangeRequest& request);
bool has_filters(const pb::RangeRequest& request);
bool passes_filters(const pb::RangeRequest& request, const kvs_item& item);
// Returns the GET that selects the items for a request.  Its limit is 0 if the request needs all
// keys of the range.  Otherwise it includes one extra item, which shows that there are more.
kvs_op to_op(const pb::RangeRequest& request);
// [work pool] Passes the items of `op` to `on_item`, except for the values that `late` should
// defer.
void scan_selected(const Call& call, const Reader& reader, const kvs_op& op, const LateValues* late,
                   const std::function<void(const kvs_item&)>& on_item);
// [work pool] Appends an item of scan_selected() that was read at `revision`.
void add_item(Call& call, const kvs_op& op, const kvs_item& item, uint64_t revision,
              LateValues* late, pb::RangeResponse* response);
// Filters, sorts and cuts the selected items.  If they may have placeholders, it needs the reader
// that they came from.
void arrange(Call& call, const pb::RangeRequest& request, pb::RangeResponse* response,
             const Reader* reader = nullptr, const LateValues* late = nullptr);
// [work pool] Fills everything but the header.  Ignores request.revision().
void read_range(Call& call, const Reader& reader, const pb::RangeRequest& request,
                pb::RangeResponse* response, LateValues* late);
// [work pool] Counts the range of a full page, and records the count of the next page's range.
uint64_t count_for_page(Call& call, const Reader& reader, const pb::RangeRequest& request,
                        const std::string& last_key, uint64_t page_keys);
// Counts a range in the metrics.  read_range() does so itself.
void count_range(const Call& call);

}  // namespace kvstore::grpc::etcd
