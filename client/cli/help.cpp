#include "help.hpp"

#include <algorithm>

#include "command.hpp"
#include "help_notes.hpp"
#include "host/spelling.hpp"

namespace kvstore::cli {
namespace {

constexpr const char* kExamples[] = {
    "put config/port 8080",
    "put session/ada online --ttl 30s",
    "put photo --file photo.jpg",
    "get config/port",
    "get --prefix config/",
    "list config/",
    "list config/ --count",
    "delete config/port",
    "delete --prefix tmp/ --dry-run",
    "txn change.json",
    "import config.ndjson --dry-run",
    "export config/ --output config.ndjson",
    "watch --prefix config/",
    "watch config/nginx -- systemctl reload nginx",
    "history config/port",
    "history --prefix config/ --prev --limit 10",
    "undo --prefix config/ --to 10m",
    "undo config/port --to 42 --yes",
    "lease grant 30s",
    "lease keepalive 1234",
    "lease get 1234",
    "lease list",
    "lease revoke 1234",
    "lock nightly -- ./backup.sh",
    "elect scheduler 10.0.0.1:9000 -- ./scheduler",
    "elect scheduler --listen",
    "cluster-status",
    "health --server 10.0.0.2:8081",
    "member add node4 10.0.0.4:7001",
    "member remove node4",
    "member list",
    "member promote node4",
    "member drain node4 --wait",
    "member replace node4 node5 --wait",
    "member rebuild node3 --dry-run",
    "cluster recover --lost node2,node3 --dry-run",
    "transfer-leader node2",
    "compact --revision 1000",
    "metrics",
    "keyspace create events --replicas 3",
    "keyspace update events --bytes-max 1GiB",
    "keyspace get events",
    "keyspace list",
    "keyspace delete events --force",
    "keyspace move events node1 node4 --wait",
    "keyspace rebalance --wait",
    "keyspace recover events --dry-run",
    "top --sort calls",
    "feature-level status",
    "feature-level raise",
    "snapshot save state.snapshot",
    "snapshot status state.snapshot",
    "snapshot restore state.snapshot --data-dir data/node1",
    "snapshot convert --to etcd state.snapshot etcd.db",
    "backup run --to /srv/backups",
    "backup list --from /srv/backups",
    "backup prune --from /srv/backups --keep hours=48,daily=7 --dry-run",
    "backup verify --from /srv/backups --restore",
    "backup restore --from /srv/backups --until 2h --data-dir data/node1",
    "backup export --from /srv/backups --prefix config/ --revision 42",
    "backup deletions --from /srv/backups --prefix config/",
    "data-dir set-aside /var/lib/kvstore",
    "data-dir prune /var/lib/kvstore --dry-run",
    "mirror run --from east:8081 --to west:8081",
    "mirror status --to west:8081",
    "mirror verify --from east:8081 --to west:8081",
    "mirror switch --from east:8081 --to west:8081",
    "mirror promote --to west:8081",
    "mirror rejoin --from west:8081 --to east:8081 --output lost.ndjson",
    "auth status",
    "auth off --user root",
    "auth observe",
    "auth on --user root",
    "auth unify --user root",
    "auth login --user ada",
    "auth logout --user ada",
    "user add ada --role app",
    "user add devs --role app --issuer https://id.example --claim groups=dev",
    "user list",
    "user get ada",
    "user delete ada",
    "user passwd ada",
    "user grant ada app",
    "user revoke ada app",
    "role add app --read-write app/",
    "role list",
    "role get app",
    "role delete app",
    "role grant app --read config/",
    "role revoke app --prefix config/",
    "role scope backup --cluster-wide",
    "role capabilities operator maintain backup",
    "key create ada --label web --ttl 90d",
    "key list ada",
    "key delete 1234",
    "cert init node1=10.0.0.1 node2=10.0.0.2 node3=10.0.0.3",
    "cert node node4=10.0.0.4,kv4.example.com",
    "cert user ada",
    "cert renew node1",
    "cert revoke ada",
    "cert rotate-ca begin",
    "cert rotate-ca finish",
    "cert show certs/node1",
    "bench --preload --mix put=10,get=90 --duration 30s",
    "namespace put app/ --keys-max 10000 --bytes-max 1GiB",
    "namespace get app/",
    "namespace list",
    "namespace delete app/",
    "audit audit.log --prefix config/ --since 2h",
    "completion bash",
};

// Words of other programs, and their counterparts here.
constexpr std::pair<const char*, const char*> kSynonyms[] = {{"ls", "list"},
                                                             {"rm", "delete"},
                                                             {"remove", "delete"},
                                                             {"delete", "remove"},
                                                             {"set", "put"},
                                                             {"--bump-revision", "--revision-gap"},
                                                             {"log", "history"},
                                                             {"restore", "undo"},
                                                             {"status", "cluster-status"},
                                                             {"endpoint", "cluster-status"},
                                                             {"move-leader", "transfer-leader"},
                                                             {"compaction", "compact"},
                                                             {"timetolive", "get"},
                                                             {"--endpoints", "--server"},
                                                             {"--write-out", "--format"},
                                                             {"-w", "--format"},
                                                             {"--rev", "--revision"},
                                                             {"--rev", "--from-revision"},
                                                             {"--count-only", "--count"},
                                                             {"--revision", "--from-revision"},
                                                             {"--limit", "--count"},
                                                             {"-recurse", "--prefix"}};

std::vector<std::string> known_words(const CLI::App& app) {
  std::vector<std::string> words;
  for (const CLI::App* command : app.get_subcommands({})) words.push_back(command->get_name());
  for (const CLI::App* owner = &app; owner != nullptr; owner = owner->get_parent()) {
    for (const CLI::Option* option : owner->get_options()) {
      for (const std::string& name : option->get_lnames()) words.push_back("--" + name);
    }
  }
  return words;
}

std::string intended_word(const std::string& word, const std::vector<std::string>& known) {
  for (const auto& [other, own] : kSynonyms) {
    if (word == other && std::ranges::count(known, own) != 0) return own;
  }
  for (const std::string& name : known) {
    if (std::ranges::is_permutation(word, name) || "--" + word == name) return name;
  }
  const std::string nearest = host::nearest(word, known);
  return word == "--revision" && nearest == "--version" ? "" : nearest;
}

}  // namespace

void group_commands(CLI::App& app, const std::string& task) {
  const std::string heading = "Subcommands for ";
  for (CLI::App* command : app.get_subcommands({})) {
    if (!command->get_group().starts_with(heading)) command->group(heading + task);
  }
}

void add_examples(CLI::App& app, const std::string& path) {
  for (CLI::App* command : app.get_subcommands({})) {
    const std::string name = path + command->get_name() + " ";
    std::string lines;
    for (const std::string example : kExamples) {
      if ((example + " ").starts_with(name))
        lines += std::string("Example: ") + kProgram + " " + example + "\n";
    }
    lines += notes_of(path + command->get_name());
    command->footer(lines + "\n" + command->get_footer());
    add_examples(*command, name);
  }
}

std::string suggestion_for(const CLI::App& app, const std::string& word) {
  const std::string name = word.substr(0, word.find('='));
  const std::string meant = intended_word(name, known_words(app));
  return meant.empty() || meant == name ? "" : "; did you mean '" + meant + "'?";
}

}  // namespace kvstore::cli
