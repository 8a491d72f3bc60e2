#include "backup/agent/rule_reader.hpp"

namespace kvstore::backup {
namespace {

// The longest time for which the rules may delay a change file.
constexpr std::chrono::seconds kRulesTimeout{5};

}  // namespace

void RuleReader::read() {
  constexpr const char* kAction = "record the changes of users, roles and namespaces";
  if (!cluster_) {
    auto client = session_.connect(server_++);
    if (!client) return session_.monitor.log_failure(kAction, client.error());
    cluster_.emplace(std::move(*client));
  }
  session_.limit_calls(cluster_->client(), Clock::now() + kRulesTimeout);
  mirror::Failure failure = read_pages(*cluster_);
  if (failure && (failure->code == "compacted" || failure->code == "mirror_diverged"))
    failure = skip_to_oldest(*cluster_);
  if (!failure) return;
  session_.monitor.log_failure(kAction, *failure);
  cluster_.reset();
}

mirror::Failure RuleReader::read_pages(mirror::Cluster& cluster) {
  for (;;) {
    const auto page =
        cluster.ask(kv::FeedQuery{.from = {.events = rules_.end}, .only_rules = true});
    if (!page) return page.error();
    if (const Status s = rules_.add_events(page->records); !s.ok())
      return mirror::refusal(s.message());
    rules_.end = page->next.events;
    if (rules_.end < page->head.events) continue;
    rules_.revision = page->head.revision;
    return std::nullopt;
  }
}

mirror::Failure RuleReader::skip_to_oldest(mirror::Cluster& cluster) {
  const auto status = cluster.status();
  if (!status) return status.error();
  // The first read starts at offset 0, which is usually gone.
  if (rules_.revision != 0) {
    ++session_.monitor.gaps;
    session_.monitor.log(
        "gap: changes of users, roles or namespaces may have left the history of the cluster "
        "(history.*) before they were read");
  }
  rules_ = {.begin = status->oldest_event, .end = status->oldest_event};
  session_.require_events(rules_.begin);
  return read_pages(cluster);
}

}  // namespace kvstore::backup
