// Formats watch events as Server-Sent Events, NDJSON lines or JSON array elements.
#pragma once

#include <cstdint>
#include <string>

#include <kvstore/abi/api.h>

#include "api_error.hpp"

namespace kvstore::http {

enum class WatchFormat : uint8_t {
  kEvents,    // text/event-stream
  kLines,     // application/x-ndjson
  kDocument,  // one JSON document, for a long poll
};

// All functions append to `out`.

// Appends one change as a JSON object.
void append_change_object(const kvs_event& event, bool with_values, std::string* out);
// Appends one change. For kDocument, this is an array element without a comma.
void append_change(WatchFormat format, const kvs_event& event, std::string* out);
// Reports that all changes up to `revision` were delivered. Not valid for kDocument.
void append_progress(WatchFormat format, uint64_t revision, std::string* out);
// Appends a heartbeat, which clients ignore. For kEvents, it moves the resume point to `revision`.
void append_heartbeat(WatchFormat format, uint64_t revision, std::string* out);
// Appends the error that ends the stream. `resume_from` is the from_revision with which the client
// can resume, or 0 if it cannot.
void append_watch_end(WatchFormat format, const ApiError& error, uint64_t resume_from,
                      std::string* out);

}  // namespace kvstore::http
