#include "runner/worker.hpp"

#include <csignal>
#include <cstdio>
#include <filesystem>
#include <thread>
#include <utility>

#include <dlfcn.h>
#include <sys/resource.h>

#include "base/log.hpp"
#include "host/config.hpp"
#include "host/loader.hpp"
#include "host/plugin_options.hpp"
#include "host/services.hpp"
#include "kit/findings.hpp"

namespace kvstore::check {
namespace {

// Receives what the plugin logs through the host that load() was given.
class WorkerLog : public LogSink {
  bool enabled(LogLevel level, const char*) override { return level >= LogLevel::kWarn; }
  void write(LogLevel, const char*, const std::string& line) override {
    constexpr std::string_view kHostBug = "HOST_BUG: ";
    std::fprintf(stderr, "log: %s\n", line.c_str());
    if (line.starts_with(kHostBug)) note_host_bug(line.substr(kHostBug.size()));
  }
};

template <typename T>
T accepted(Result<T> result) {
  if (!result) throw Failure(result.status().message());
  return *result;
}

// Gives the plugin the environment that it has in the server.
host::Loader& prepare_process() {
  std::signal(SIGPIPE, SIG_IGN);
  rlimit files{};
  if (::getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &files);
  }
  std::thread([] {}).join();  // ThreadSanitizer starts a thread of its own with the first one
  // Never destroyed: after a failure, instances may still be open.
  static auto* const log = new WorkerLog;
  set_log_sink(log);
  static auto* const services = new host::Services(
      KVS_CHECK_VERSION, nullptr,
      [](const std::string&, Code, const std::string& message) { note_fatal(message); });
  static auto* const loader = new host::Loader("", services);
  return *loader;
}

// Fills c.plugin and c.config.
host::PluginInfo load_plugin(const Arguments& a, host::Loader& loader, Context& c) {
  const host::PluginInfo info = accepted(loader.inspect(std::filesystem::absolute(a.plugin)));
  c.config = a.config;
  host::add_defaults({{a.kind, info.config_schema, &c.config, c.kind == kApi}});
  Plugin& p = c.plugin;
  p.path = info.path;
  if (c.kind == kLog) p.log = accepted(loader.log(p.path, c.config, "--config"));
  if (c.kind == kState) p.state = accepted(loader.state(p.path, c.config, "--config"));
  if (c.kind == kTransport) p.transport = accepted(loader.transport(p.path, c.config, "--config"));
  if (c.kind == kApi) p.api = accepted(loader.api(p.path, c.config, "--config"));
  void* const library = ::dlopen(p.path.c_str(), RTLD_NOW | RTLD_NOLOAD);
  p.manifest = reinterpret_cast<kvs_plugin_entry_fn>(::dlsym(library, KVS_PLUGIN_ENTRY_NAME))();
  return info;
}

Context make_context(const Arguments& a, const std::string& dir, host::Loader& loader) {
  Context c;
  c.kind = kind_bit(a.kind);
  c.dir = dir;
  c.seed = a.seed;
  c.persists = !a.memory;
  c.plugin.upgrades = !a.before_upgrade;
  c.put_command = a.put_command;
  c.get_command = a.get_command;
  c.watch_command = a.watch_command;
  c.child_command = [&a](const std::string& child, const std::string& child_dir, uint64_t seed) {
    std::vector<std::string> words = a.subject();
    words.insert(words.begin(), std::filesystem::read_symlink("/proc/self/exe"));
    words.insert(words.end(), {"--child", child, "--dir", child_dir, "--seed", show(seed)});
    return words;
  };
  c.unload = [&loader] { loader.unload_all(); };
  c.before_load = Resources::now();
  return c;
}

void load_and_run(const Arguments& a, const std::string& dir, void (*run)(Context&),
                  const EventSink& emit) {
  host::Loader& loader = prepare_process();
  Context c = make_context(a, dir, loader);
  emit({{"phase", "while the plugin was loaded (static constructors, the manifest or load())"}});
  const host::PluginInfo info = load_plugin(a, loader, c);
  c.schema_refusal = [&info](const std::string& options) {
    if (info.config_schema.empty()) return std::string();
    return host::validate_options(info.config_schema, options, "options").message();
  };
  emit({{"plugin", {{"id", info.id}, {"version", info.version}, {"path", info.path}}}});
  if (run == nullptr) return;
  std::string phase;
  c.set_phase = [&](const std::string& next) {
    emit({{"phase", next}});
    return std::exchange(phase, next);
  };
  c.set_phase("during the case");
  run(c);
  emit({{"phase", "in unload()"}});
  c.unload();
}

// Sends the last event.  Returns true if the case has passed.
bool conclude(std::string result, std::string message, const EventSink& emit) {
  if (const std::string complaint = host_complaint(); !complaint.empty()) {
    message = result == "fail" ? message + "; " + complaint : complaint;
    result = "fail";
  }
  Json measured = Json::array();
  for (const Figure& f : figures()) {
    measured.push_back({{"name", f.name}, {"value", f.value}, {"unit", f.unit}});
  }
  emit({{"phase", "while the process exited"},
        {"result", result},
        {"message", message},
        {"figures", measured}});
  return result == "pass";
}

}  // namespace

uint32_t kind_bit(const std::string& kind) {
  return kind == "log" ? kLog : kind == "state" ? kState : kind == "transport" ? kTransport : kApi;
}

bool work(const Arguments& a, const std::string& dir, void (*run)(Context&),
          const EventSink& emit) {
  on_immediate_failure([emit](const std::string& message) {
    conclude("fail", message, emit);
    std::_Exit(kExitFailed);
  });
  try {
    load_and_run(a, dir, run, emit);
  } catch (const Skip& skipped) {
    return conclude("skip", skipped.reason, emit);
  } catch (const Failure& e) {
    return conclude("fail", e.what(), emit);
  } catch (const std::exception& e) {
    return conclude("fail", std::string("the case ended with an exception: ") + e.what(), emit);
  }
  return conclude("pass", "", emit);
}

}  // namespace kvstore::check
