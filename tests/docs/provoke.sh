# Causes the errors that docs/reference/troubleshooting.md quotes.  It runs like a block of a page.
# shellcheck shell=bash
client() { kvstore-client "$@" || true; }
server() { timeout "$KVS_PATIENCE" kvstore-server --set log_level=error "$@" || true; }
request() { curl "http://127.0.0.1:8081$1" "${@:2}" || true; }
# Waits for a message, and prints it.
await() {
  retry save_output "$@"
  cat output
}
save_output() { prints "$@" >output; }
health() { kvstore-client --server "127.0.0.1:808$1" health; }

client get a
server
server --node-id node1 --set raft.hearbeat_ms=1
server --node-id node1 --bind-address 0.0.0.0:7001
server --node-id node1 --bind-address 192.0.2.1:7001
server --node-id node1 --bind-address 192.0.2.1:7001 --insecure

# Requests to one node.
start_node 1 --bootstrap
wait_ready 1
server --node-id node9 --bind-address 127.0.0.1:7009
server --node-id node1 --data-dir d1
for value in 1 2 3; do kvstore-client put a $value; done
kvstore-client compact
client get a --revision 2
client watch a --from-revision 2
client put a 4 --if-revision 2
client put a 4 --lease 7
client put "$(printf %05000d 0)" 1 2>&1 | tail -c 100
retry kvstore-client namespace put app/ --keys-max 1
client put app/1 1
client put app/2 2
request /api/v1/kv/a -X PUT --json '{"pool":12}'
request /api/v1/kv/a -X PUT --json '{"value":"hello!"}'
request /api/v1/txn -d '{}'
request /v1/kv/a
request /api/v1/kv/a -H 'Host: kv.example.com'
request /api/v1/kv/a -H 'Origin: https://kv.example.com'
client --server https://127.0.0.1:8081 get a

# A node of another cluster, and its data directory.
(umask 077 && openssl rand -base64 32 >right.key && openssl rand -base64 32 >wrong.key)
start_node 2 --bootstrap --set encryption.key=file:right.key
wait_ready 2
await "'node2' belongs to cluster" kvstore-client member add node2 127.0.0.1:7002 --timeout 500ms
stop_node 2
stop_node 1
server --node-id node9 --data-dir d2 --set encryption.key=file:right.key
server --node-id node2 --data-dir d2
server --node-id node2 --data-dir d2 --set encryption.key=file:wrong.key
server --node-id node2 --data-dir d2 --set encryption.key=file:right.key --set state.plugin=storage-sqlite --set convert_storage=false
rm -r d2/log
server --node-id node2 --data-dir d2 --set encryption.key=file:right.key
echo checksum >d2/DAMAGED
server --node-id node2 --data-dir d2 --set encryption.key=file:right.key
rm -r d1 d2

# Members that are missing, unknown, wiped and removed.  Each step waits, so elections do no harm.
export KVSTORE_SET=raft.election_timeout_ms=700
members=node1=127.0.0.1:7001,node2=127.0.0.1:7002,node3=127.0.0.1:7003
start_node 1 --initial-members $members
await 'node2 at .* does not respond' health 1
start_node 2 --initial-members $members
start_node 3 --initial-members $members
wait_ready 1 2 3
start_node 4 --peers 127.0.0.1:7001
await 'not admitted yet' health 4
stop_node 4
stop_node 3
stop_node 2
await 'no response from node2, node3' health 1
start_node 2
mv d3 d3.kept
start_node 3 --peers 127.0.0.1:7001
await 'is bound to another node' cat node1.log
stop_node 3
rm -r d3
mv d3.kept d3
retry prints 'node3 removed|not a member' kvstore-client member remove node3
start_node 3
await 'was removed from the cluster' health 3

# Restores.
start_node 6 --bootstrap
wait_ready 6
kvstore-client --server 127.0.0.1:8086 backup run --to backups --key-file right.key 2>agent.log &
await 'stored a base' cat agent.log
client backup list --from nowhere
client backup restore --from backups --data-dir restored
client backup restore --from backups --data-dir restored --key-file wrong.key
client backup restore --from backups --data-dir restored --key-file right.key --until 2020-01-01T00:00:00Z
client backup restore --from backups --data-dir d6 --key-file right.key

# TLS and users.
kvstore-client cert init node5
kvstore-client cert user app
start_node 5 --bootstrap --http-address 0.0.0.0:8085 --set tls.dir=certs/node5 --set auth.required=true
export KVSTORE_SERVER=https://127.0.0.1:8085
retry kvstore-client --tls certs/root user add app --no-password
client get a
client --server http://127.0.0.1:8085 get a
client --server https://10.0.0.1:8085 --tls certs/root get a
client --tls certs/app list
mkdir anonymous
cp certs/ca.crt anonymous
client --tls anonymous get a
client --tls anonymous --user root --password-file wrong.key get a
client --tls anonymous --token-file wrong.key get a
client --server http://10.0.0.1:8085 --token-file wrong.key get a
server --node-id node9 --set tls.dir=certs/node5 --check-config
chmod 644 certs/node5/node.key
server --node-id node5 --set tls.dir=certs/node5 --check-config
