// The process that loads the plugin and runs one case.
#pragma once

#include <functional>
#include <string>

#include <nlohmann/json.hpp>

#include "kit/kit.hpp"
#include "runner/arguments.hpp"

namespace kvstore::check {

using Json = nlohmann::ordered_json;

// Receives the worker's progress, as objects with some of these members:
//   phase     what the worker starts to do, such as "in unload()"
//   plugin    {id, version, path}, once it is loaded
//   result    "pass", "fail" or "skip", with `message` and `figures`; the last event
using EventSink = std::function<void(const Json& event)>;

// Returns kLog for "log", and so on.
uint32_t kind_bit(const std::string& kind);

// Loads the plugin as the server does, calls `run` with `dir` as its directory, and unloads the
// plugin.  If `run` is null, only loads it.  Returns true if the result is "pass".  Otherwise the
// plugin is not unloaded, because instances may still be open.
bool work(const Arguments& a, const std::string& dir, void (*run)(Context&), const EventSink& emit);

}  // namespace kvstore::check
