#include "backup/agent/session.hpp"

#include "common/cluster.hpp"

namespace kvstore::backup {
namespace {

// A fenced store refuses the read, but its status is linearizable too.  No agent holds a key there.
client::Result<client::TxnResult> read_fenced_head(client::Client& client) {
  client::Result<std::string> text = client.mirror_json("", {});
  if (!text) return text.error();
  kv::MirrorStatus status;
  client::TxnResult head;
  if (kv::parse_document<nlohmann::json>(std::move(*text), kv::UnknownFields::kIgnore, &status)
          .ok())
    head.results.emplace_back();
  head.revision = status.head.revision;
  head.info.cluster = status.cluster_id;
  return head;
}

}  // namespace

client::Result<client::TxnResult> read_current(client::Client& client, const std::string& key) {
  client::Txn txn;
  txn.then_ops = {client::Operation::get(key)};
  auto read = client.txn(txn);
  if (!read && read.error().code == "standby") read = read_fenced_head(client);
  if (!read || (read->results.size() == 1 && is_cluster_id(read->info.cluster))) return read;
  return client::Error{client::ErrorKind::kMalformedResponse, "malformed_response",
                       read->info.server + " did not report its cluster id"};
}

Session::Session(const AgentOptions& agent_options, Monitor& agent_monitor, std::string cluster_id)
    : options(agent_options),
      monitor(agent_monitor),
      cluster(std::move(cluster_id)),
      destination(options.open_destination()) {}

client::Result<client::Client> Session::connect(size_t first_server) const {
  client::ClientOptions own = options.client;
  own.cluster = cluster;
  own.read_from = client::ReadFrom::kAny;  // the nearest server may be the one that has stalled
  const auto first = static_cast<std::ptrdiff_t>(first_server % own.servers.size());
  std::rotate(own.servers.begin(), own.servers.begin() + first, own.servers.end());
  auto client = client::Client::create(own);
  if (client) client->limit_calls({.deadline = {}, .cancel = cancel_});
  return client;
}

Status Session::store(const std::string& name, const ScratchFile& file, Delay* delay,
                      std::atomic<Clock::duration>* upload_time) {
  // A standby is no faster if the destination is only slow.  An attempt that was abandoned for a
  // standby doubles the next limit, so two agents cannot hand over to each other for ever.
  const std::chrono::seconds transfer(file.bytes() >> 20);  // at 1 MiB/s
  delay->limit(std::max<Clock::duration>(patience_of(options) + transfer, 2 * upload_time->load()));
  const Clock::time_point began = Clock::now();
  Status status = destination->put(cluster + "/" + name, file);
  // rclone can take minutes to fail, because it retries.
  if (status.ok() || is_stopped()) *upload_time = Clock::now() - began;
  if (has_failed_.exchange(!status.ok()) && status.ok()) has_recovered = true;
  if (status.ok()) {
    recent_files.add(cluster + "/" + name, file.bytes());
    delay->end();
  } else {
    delay->limit(patience_of(options));
  }
  return status;
}

void Session::stop() {
  destination->cancel();
  const std::lock_guard lock(mutex_);
  cancel_.cancel();
  changed_.notify_all();
}

bool Session::sleep(std::chrono::milliseconds duration, const std::function<bool()>& wakes) {
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, duration, [&] { return is_stopped() || (wakes && wakes()); });
  return !is_stopped();
}

void Session::notify() {
  const std::lock_guard lock(mutex_);
  changed_.notify_all();
}

void Session::require_base(uint64_t revision) {
  const std::lock_guard lock(mutex_);
  required_revision_ = std::max(required_revision_.load(), revision);
  changed_.notify_all();
}

}  // namespace kvstore::backup
