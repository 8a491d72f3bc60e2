#include "runtime/startup_checks.hpp"

#include <tuple>

#include <kvstore/sdk/text/host_port.hpp>

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <fmt/format.h>

namespace kvstore::node::runtime {

Status check_engines(const ServerOptions& options, const IdentityFile& known) {
  for (const auto& [role, was, is] :
       {std::tuple{"log", &known.log_plugin, &options.log.id},
        std::tuple{"state", &known.state_plugin, &options.state.id}}) {
    if (*was == *is) continue;
    return {Code::kIncompatible,
            fmt::format("the {0} in {1} was written by {2} and cannot be opened with {3}: set "
                        "{0}.plugin to the original plugin; or, to change the engine, remove the "
                        "node from the cluster, empty the directory and add it again",
                        role, options.data_dir, *was, *is)};
  }
  return Status();
}

Status check_feature_level(const ServerOptions& options, const IdentityFile& known) {
  if (known.feature_level <= options.node.feature_level_max) return Status();
  return {Code::kIncompatible,
          fmt::format("the data has feature level {}, but this version of kvstore supports at most "
                      "{}: install a newer version",
                      known.feature_level, options.node.feature_level_max)};
}

Status check_can_listen(const std::string& address) {
  using boost::asio::ip::tcp;
  const std::optional<sdk::HostPort> parsed = sdk::parse_host_port(address);
  if (!parsed) return Status();
  boost::asio::io_context loop(1);
  boost::system::error_code error;
  const auto found = tcp::resolver(loop).resolve(parsed->host, std::to_string(parsed->port), error);
  // With several addresses, the plugin chooses one.
  if (found.size() != 1) return Status();
  const tcp::endpoint endpoint = *found.begin();
  tcp::acceptor probe(loop);
  probe.open(endpoint.protocol(), error);
  if (!error) probe.set_option(tcp::acceptor::reuse_address(true), error);
  if (error) return Status();
  probe.bind(endpoint, error);
  if (!error) return Status();
  return {Code::kIo, fmt::format("cannot listen on {}: {} (errno {})", address, error.message(),
                                 error.value())};
}

Status check_stores_are_new(const std::string& data_dir, const plugin::LogStore& log_store,
                            plugin::StateStore* state_store) {
  Result<std::unique_ptr<kv::View>> view = state_store->open_view();
  if (!view) return view.status();
  Result<kv::AppliedMark> mark = (*view)->applied();
  if (!mark) return mark.status();
  Result<kvs_log_state> log = log_store.state();
  if (!log) return log.status();
  if (mark->index == 0 && log->last.index == 0) return Status();
  return {
      Code::kInvalid,
      fmt::format("{} contains data but no node.json: restore that file, or empty the directory",
                  data_dir)};
}

}  // namespace kvstore::node::runtime
