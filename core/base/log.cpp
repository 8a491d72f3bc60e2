#include "base/log.hpp"

#include <cstdio>
#include <utility>

#include "base/log_scope.hpp"
#include "base/node_names.hpp"

namespace kvstore {
namespace {
LogSink* g_sink = nullptr;
thread_local const std::string* t_keyspace = nullptr;
}  // namespace

LogScope::LogScope(const std::string* keyspace) : outer_(std::exchange(t_keyspace, keyspace)) {}

LogScope::~LogScope() {
  t_keyspace = outer_;
}

std::string LogScope::current() {
  return t_keyspace != nullptr ? *t_keyspace : std::string();
}

void set_log_sink(LogSink* sink) {
  g_sink = sink;
}

bool log_enabled(LogLevel level, const char* module) {
  return g_sink != nullptr && g_sink->enabled(level, module);
}

void log_write(LogLevel level, const char* module, const std::string& line) {
  std::string scope = LogScope::current();
  if (!scope.empty()) scope = "keyspace=" + scope + " ";
  if (g_sink != nullptr) {
    g_sink->write(level, module, scope + with_node_names(line));
  } else {
    std::fprintf(stderr, "kvstore: %s%s\n", scope.c_str(), line.c_str());  // a failed assertion
    std::fflush(stderr);
  }
}

}  // namespace kvstore
