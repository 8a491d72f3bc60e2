#include "help_notes.hpp"

#include <utility>

namespace kvstore::cli {
namespace {

// The manual page and docs/reference/commands.md are generated from the help.
constexpr std::pair<std::string_view, std::string_view> kNotes[] = {
    {"put", R"(
An empty value from standard input needs - as VALUE or PATH.  Each put replaces the TTL or
the lease of the key.
)"},
    {"get", R"(
The value is followed by a newline, except with --raw.  Nothing is escaped in a file or a
pipe.  On a terminal, invalid UTF-8 and control characters other than newlines and tabs are
escaped, and --output refuses a terminal.  With --prefix, each key precedes its value on a
line of its own.
)"},
    {"list", R"(
The table shortens long values, and shows only the size of those above 1 MiB.  --all prints
the key, revision, version and value of each key, separated by tabs, and fails if the stream
is interrupted.
)"},
    {"watch", R"(
The command runs for each change, in order and without a shell.  To run it for all keys, pass
--prefix "".  Its input waits in memory.  KVSTORE_WATCH_KEY is empty if
the key contains a null byte.  If the watch is killed, the command gets SIGTERM, and must
stop its own children.  After a failure, the watch prints the revision to resume from.
)"},
    {"history", R"(
The exit code is 1 if there is no such change.
)"},
    {"undo", R"(
Keys that were created since are deleted.  The command shows a preview, and then asks on a
terminal; elsewhere it needs --yes.  A key that changes after the preview is reported and
left alone, and the exit code is then 1.

Each transaction changes up to 128 keys and 512 KiB.  After an interruption, repeat the
command with the same revision.  The old values wait in an encrypted file in TMPDIR.

A key gets its lease back, or its TTL, which starts again.  A key is skipped if it has
expired since, or if its lease has ended or is another user's.  So is any key that may be a
lock: one that has joined a lease since, one that was created again with a TTL, and a deleted
key NAME/LEASE.

The history must still have the revision; otherwise use 'backup export'.  A time needs a
change from then or earlier, unless the history was never compacted.  An undo that exceeds
history.bytes_max cannot be reversed, so export the keys before a large one.
)"},
    {"export", R"(
The keys are those of one revision.  Only the owner can read the file of --output.  The exit
code is 1 if there are no keys.
)"},
    {"import", R"(
Further inputs: the entries of export as one array (jq -s), or with "text" in place of
"value"; the response to etcd's POST /v3/kv/range; with --exclude-prefix for the keys of
sessions, consul kv export.  A line of 'backup export' goes to the keyspace that it names, unless
--keyspace names another.

The whole input is checked before the first key is written.  An error names the entry and its
byte offset.  Input from a pipe is first copied to TMPDIR.  If that fails, or above 1 GiB,
import says so and writes the keys as they arrive.  An input without keys is refused, and so
is the output of a failed 'backup export'.

Keys are written in the order of the file, up to 1,000 at a time.  After an interruption,
repeat the command, or pass the --skip that the error shows; excluded keys count for it.
Keys with a lease or a Consul session are skipped, because their owners are clients of the
source.  Consul's flags are dropped, and a warning names the first 100 keys that had any.
Memory holds one batch or one large value.

Before it writes a dump of etcd, import raises the revision as a restore does, unless it is
1,000,000 above the dump's.  Otherwise a revision that a client remembers from etcd could match
a newer value.  This discards the history, and needs the capability maintain.

export and 'backup export' mark their first and last lines with whitespace, so that import
notices a truncated file.  The output of list and of jq has no marks: use these to filter or
split the lines.  If lines are missing between the marks, import only prints a note.
)"},
    {"lock", R"(
Waiters get the lock in order of arrival.  'list --prefix KEY/' shows the host and process of
each.  Other keys below KEY/ do not matter, and the locks a and a/b are independent.

The lock is lost if its key is deleted or replaced, or if its lease is revoked or cannot be
renewed for two thirds of the TTL.  After failed renewals, the command thus ends before
another client can get the lock.  After a revocation, it may still be running.  If a server
hangs, a deleted key may go unnoticed for about one --timeout.

KVSTORE_LOCK_REVISION is a fencing token: a resource that refuses older tokens is safe even
from a holder whose machine was paused.  To guard a transaction, compare the create_revision
of KVSTORE_LOCK_KEY with the token, and its lease with the number at the end of that key.

Signals are forwarded to the command.  Without a terminal, they go to its process group, and
a lost lock waits for the whole group.  On a terminal, the command must stop its children.
)"},
    {"elect", R"(
An election is a lock whose key holds the candidate's value; see 'help lock'.  Candidates of
'etcdctl elect' and of the libraries join the same queue.  With a command, the default value
is the host and the process id.

With only NAME, it prints the leader's key and value, or exits with 1 if there is none.
--listen may omit a leader that has already resigned.
)"},
    {"top", R"(
Without --keyspace, it covers all keyspaces.

Users and Addresses list the clients; one that has a certificate but no user appears with the
name in its certificate.  Prefixes has the first load.prefix_depth folders of the keys; a
transaction counts for the first key that it writes.  A watch lags if it is more than a second
behind.  A request is slow from load.slow_ms on.

Bytes are those of the keys and values that were read or written.  Calls include refused ones.
Time adds up the durations of reads, writes and lease calls, without sending: 2,000 ms/s means
two at once.  A * ends a prefix.  A - stands for no user, for a call without a key, or for a
read that was refused before it named one.  Keys that you may not read appear as (hidden).

Each node tracks 1,024 rows for each table and drops the smallest, so small figures may be too
low.  The command needs a leader and the capability maintain.
)"},
    {"cluster-status", R"(
MATCH is the last log entry that a member has, and LAG the number that it lacks.  STATE says
how the leader sends them: replicate in normal operation, probe while it looks for the end of
the member's log, and snapshot while it sends all data.
)"},
    {"member add", R"(
A second line says what a pending node waits for.  The exit code is 1 if the node cannot join
as it is, for example because it belongs to another cluster.
)"},
    {"member rebuild", R"(
First start the node with an empty data directory and without --bootstrap.  The command
returns when the node has its old role and all its replicas, and can be repeated.  The old
directory can then never rejoin.

If a keyspace has no quorum without that directory, the command needs --force.  It then
repairs the other keyspaces and exits with 5: run 'keyspace recover' next.
)"},
    {"member drain", R"(
The replica of default stays.  The node gets no new replicas until --undo or its rebuild.
If a keyspace has lost its quorum for good, this command and 'member replace' skip its
replica and exit with 5.  Recover or delete that keyspace first.
)"},
    {"cluster recover", R"(
Use this only if the lost nodes will never return.  If they are only cut off, you get two
clusters that both accept writes.  With auth, it needs the user root as
the asked node knows it.  After an interruption, wait a few seconds and repeat the command.

The cluster keeps its users, leases, other members and keyspaces.  Each node briefly refuses
connections.  The keyspace default keeps every write that reached a survivor, even one that
timed out.  If all survivors were down or far behind, a backup or a standby may be newer.
The history is discarded, the revision jumps, and the cluster gets a new id.

A standby needs --force, because it becomes a primary.  So does a survivor that waits for its
repair, because the writes that only it has are deleted.  The standbys of a recovered primary
need 'mirror rejoin'.

A lost node that returns with its old disk stops serving when it reaches a survivor.  Its
replicas of all keyspaces are lost, and 'data-dir prune' deletes them only with --force.
)"},
    {"keyspace create", R"(
A name has up to 63 lower-case letters, digits and inner hyphens.  The first of --nodes is the
preferred leader.  The limits of the history imply --history-keep recent.  A keyspace that lacks
nodes is degraded, and gets its other replicas when they join.

With --restore-on, the keyspace gets the backup that --as-keyspace has put on that node, with
its users, service keys and settings.  Its revision jumps.  For an encrypted backup,
first restart that node with encryption.restore_key; it then refuses unencrypted ones.  The
restore fails before it reaches the disk reserve, and a restart of the node repeats it.  After
a failure, 'keyspace get' says why, and 'keyspace recover --restore-on' tries again.
)"},
    {"keyspace update", R"(
To leave until_compacted, pass --history-keep recent as well as any new limits.
)"},
    {"keyspace list", R"(
A keyspace is moving while a replica joins or leaves.  It is degraded if a replica is
missing, unreachable or lost, or if the replicas differ.  It is unavailable if it has no leader.

LAST BACKUP is up to 20 s late.  It is none if no agent is storing files.

AUTH has "separate" for a keyspace that admits no cluster users: see 'auth unify'.
)"},
    {"keyspace delete", R"(
It also needs --force if the keyspace has no leader.  Only a mirror can
add a key between the check for keys and the deletion.

A new keyspace of the same name starts at revision 1, with another cluster id.  kvstore's
clients do not continue in it, but a client of etcd that was disconnected does.  Restart
programs that remember a revision.

It is refused while a majority of the replicas does not respond, because they could go on
accepting writes.  The last writes may stay in each node's folder journal indefinitely: use
encryption at rest if that matters.
)"},
    {"keyspace move", R"(
The new replica catches up before the old one is removed.  Each node sends one copy at a time,
and receives one at a time.  If TO is FROM, the replica is built again.

A move needs a majority of the replicas.  It waits while they are down, and is refused if they
are lost for good.  Moving back copies nothing while the old replica is still there, and works
even if both nodes are down.  After --give-up-after, the exit code is 5 and the move stays
pending.

A move is refused if the keyspace is not expected to fit above the target's disk reserve.  A
copy that still reaches the reserve is deleted, and repeated after a minute or when there is
more space.  Writes during the move are not held back in this way.
)"},
    {"keyspace recover", R"(
If the lost nodes or files can come back, start them instead: a recovery can lose writes.  Each
node with a replica must run, so first rebuild or remove a lost one with --force.

The command copies a survivor, which needs disk space for a second copy.  It keeps the
settings, users and leases, and every write that reached that survivor, even one that timed
out.  A backup may be newer if the survivors were down or still joining.  The history is
discarded, the revision jumps, and the keyspace gets a new cluster id: restart its clients
and mirrors.

The survivors keep their files until the copy works.  If it fails, repeat the command, or
choose another with --from.  A lost folder that comes back later is deleted.  --force is needed
for a standby, which becomes a primary, and to delete a replica that is damaged or newer.

With --restore-on, the keyspace keeps its quota, history settings and number of replicas.  It
gets the auth of the backup, or that of default if this is stricter.  While a survivor exists,
--restore-on is refused, except with --force after a failed recovery.
)"},
    {"snapshot", R"(
Only save needs a server.  A file to be read may be a pipe, - for standard input, a gzip file,
or a zip file with one snapshot, as k3s and RKE write it.  It then needs room in TMPDIR.
Unpack other formats into a pipe, for example with zstd -dc.

status and restore use all of a file with several keyspaces, unless --keyspace selects one.
convert and --as-keyspace need that selection.

status, restore and convert also read a snapshot of etcd 3.4 to 3.7, and the data directory or
member/snap/db of a stopped member, unless its write-ahead log has further writes.
)"},
    {"snapshot save", R"(
The file is verified and synced, and appears only when it is complete.  --timeout limits the first
wait and each stall, not the whole download.  If a keyspace cannot be read, the command saves the
others and fails.  It then replaces no file, but writes FILE.partial.
)"},
    {"snapshot restore", R"(
The whole file is verified before the directory changes.  The server then creates the cluster
from restore.snapshot and restore.json, and removes them.  With --key-file they stay
encrypted, so give the server encryption.restore_key, and encryption.key for its own files.

A file of etcd keeps its keys, history, revisions, leases, users, roles and passwords, and auth
stays on.  Its history needs --keep-revisions.  --key-file does not encrypt the temporary files.
)"},
    {"snapshot convert", R"(
TMPDIR, by default /var/tmp, needs room for twice the snapshot.  Neither the output nor the
temporary files are encrypted.
)"},
    {"backup", R"(
Only run needs a server.  KVSTORE_BACKUP, KVSTORE_BACKUP_KEEP and KVSTORE_BACKUP_KEY_FILE
replace the location, --keep and --key-file.

The commands use the newest backup in the location, with all its keyspaces.  --keyspace selects one
of them, and --cluster another backup, by the id that list shows.
)"},
    {"backup run", R"(
The agent logs to standard error, and repeats failed attempts.  It exits if no keyspace accepts
its credential, or if it cannot use the destination at its start.

After SIGINT or SIGTERM, it stores the remaining changes.  It also takes a base if users, roles
or namespaces have changed since the last one, or if a base is still due after its start or a
gap.  It exits with an error if either fails.

Each file is completed in TMPDIR, which needs room for two bases and up to 100 MiB for each
busy keyspace.  With a key, it holds no plaintext.  --metrics has neither TLS nor authentication.
)"},
    {"backup list", R"(
A healthy backup has one period that ends a few seconds ago, or up to 5 minutes ago if no keys
change.  After pruning, older bases appear as single moments.  The exit code is 1 if a
keyspace has no backup.
)"},
    {"backup prune", R"(
A file stays if any part of --keep keeps it.  last=N keeps the newest N bases, by default 1, and
every moment since the oldest of them.  hours=N keeps every moment since N hours before the newest
base.  daily, weekly and monthly keep the last base of each of the latest N such periods (UTC)
that have one.  Prefer hours to last, because restarts and changes of users add bases.

The newest verified base and its verified changes always stay, and so do files that another
backup in the location keeps, or that are not part of a backup.  Unless the newest base is verified,
it is read first, with --key-file if it is encrypted.
)"},
    {"backup verify", R"(
--restore needs kvstore-server, and room for twice the data in TMPDIR.  The temporary server
listens on loopback, requires a random password, and encrypts its data with a key that is never
stored.

The command also fails if the backup of a keyspace ends more than 10 minutes before the
newest one.  A healthy backup lags that much only if --changes exceeds 5 minutes, or on the
standby of an idle source.
)"},
    {"backup restore", R"(
The default moment is the newest.  --until selects the newest base that is not later, and the
revisions after it up to the first that is later.  Their times come from the leaders' clocks,
so use --revision to be exact.  If the moment lies in a gap, or needs a damaged or missing file,
the command exits with 5 and names the nearest possible ones.  A damaged base is replaced by an
older one whose changes reach the moment.

Users, roles and service keys are those of the moment, without the access that was revoked later
in the backup.  The command omits the number of keys if the names of the changed ones exceed
128 MiB.  The revision gap counts from the newest revision of any cluster in the location.

--revision needs a single keyspace.  --until restores the keyspaces that existed then by the
agent's clock, each at its newest moment that is not later.  For daily or weekly bases, choose a
time after the last of them.  A keyspace without a usable backup is an error unless --skip-keyspace
names it.
)"},
    {"backup export", R"(
It selects a moment as 'backup restore' does, and checks all files before it prints the first
key.  The keys are in no particular order.  If the names of the changed keys exceed 128 MiB, it
reads the files several times.
)"},
    {"backup deletions", R"(
It shows the 20 newest revisions, without those of expired keys.  A delete appears with the next
change file.  If a large one has several revisions, export the revision before each of them,
newest first, and import it with --keep-existing.
)"},
    {"data-dir set-aside", R"(
The new folder DIR/old-data-N is a complete data directory.  Your own files move too; only LOCK,
lost+found and earlier such folders stay.  DIR then counts as empty, and may be a mount point.

These are refused without a change: a directory that a server is using, one that belongs to
neither kvstore nor etcd, and one that contains a mount point or a symbolic link.

After an interruption, repeat the command; the server refuses DIR until then.  That also finishes
a restore with --set-aside whose input was in DIR: restore from the new folder afterwards.
)"},
    {"data-dir prune", R"(
The node may be running.  The command compares no keys, and also deletes your own files in these
folders.  After an interruption, repeat it.

It needs --force if the node was not rebuilt, has not caught up, or lacks a complete replica of
one of the folder's keyspaces.  It also does if the folder has a newer replica than the node, is
from etcd or another cluster, was found damaged, holds an unused restore of a keyspace, or has a
keyspace that was recovered or created again since, or that last ran before version 0.4.0.
)"},
    {"mirror run", R"(
It covers all keyspaces, unless one is selected, or --prefix or --from-etcd is given.  A new target
must have no keyspaces of its own.  It adopts those that a mirror of one keyspace has copied, and
takes over when that mirror stops.  The login of each side must work in all its keyspaces.
With more than 12 keyspaces, the first write after a long idle time can take up to 1 s to arrive.
A keyspace that the source lacks but has not deleted stays until a rejoin, also with --force.
'--keyspace default --force' turns a mirror of all keyspaces into one of only 'default'.

--prefix may be given 64 times.  It copies no namespaces or earlier history, but the mirror
still downloads the whole base.  To change the prefixes, pass --force once, and let the clients of
the standby read their keys again.  An unfinished base keeps its space for ten minutes.

Without --force, the mirror refuses a target with writes that the source lacks, and a source that
was restored or created again.  --force needs a source whose revision is above the target's;
remove it afterwards.  Even then, the mirror refuses a target that has a running mirror, one that
has taken over as the primary, and one from which the source itself is copied.  It cannot notice
a source that was started from old disks, if that source has already compacted the difference.

If the source turns auth on and the mirror cannot copy its users, the mirror turns auth on at the
standby, and exits.  Unless root has a password there, it stores a new one in --keep-dir.

With --from-etcd, run it near etcd, with room for twice etcd's database in TMPDIR.  After a long
stop, it catches up slowly if 1,000 revisions have more than 16 MiB.
)"},
    {"mirror status", R"(
The lag is that of the keyspace that is furthest behind.  The exit code is 1 if the standby lacks a
keyspace, or if one has another role than 'default'.
)"},
    {"mirror switch", R"(
The target must be a direct standby of the primary.  The command first checks that no quota, alarm
or full disk would make it refuse puts; 5% of limits.quota_bytes must be free.  After an
interruption, repeat the command.  Until then, both clusters may refuse writes.  A running mirror
reverses its direction, also after a restart with its old options.

With --from-etcd, it waits until each lease with a key would have expired, because a client may
still hold it.  It refuses if --wait is too short.  --force skips this wait.
)"},
    {"mirror promote", R"(
The revision rises by a large random number, so that no other site issues the same ones, and the
history is discarded.  The retry of a lost write is refused if it has an Idempotency-Revision, as
kvstore's clients send it.  Otherwise it is executed.

It refuses a cluster with a keyspace that is missing, incomplete or without a leader, unless
--without names it.  Repeat the command to promote that one later, and after an interruption.
)"},
    {"mirror rejoin", R"(
The file has the keys whose last write never reached the new primary, for import.  FILE.deleted
has those whose deletion was lost, for 'import --delete'.  FILE.older has older keys that differ,
if a cluster may have run from old disks; you usually need not import those.  An import also
replaces keys that have changed since the promotion, so try --dry-run first.

The files of the other keyspaces are in FILE.keyspaces.  If --output is a directory, all files are
there.  A keyspace that the primary lacks is saved as NAME.snapshot, and then deleted.
If a keyspace of the old primary has lost its quorum, recover or delete it once that is fenced.

The revision at which two histories parted can be unknown: after 60 switches,
between two copies of etcd, or after a start from old disks.  A mirror may then exit instead of
fencing, and the file has every key that differs.

With --also, the further files are FILE.2 and so on, and the command prints the order in which
to import them.  Each rejoined cluster then needs a mirror between it and --from.  If --from has
the lower revision or is fenced, it is promoted again, and its clients must read again.
)"},
    {"cert", R"(
It needs no server.  Give a node's directory to the server as tls.dir, and a user's to the client
as --tls.  Anyone who has ca.key controls the cluster.

Keys are P-256, and the CA is valid for 10 years.  An identity is the URI
spiffe://CLUSTER/kvstore/node/NAME or spiffe://CLUSTER/kvstore/user/NAME.  The certificate of a
node is also valid for localhost, 127.0.0.1 and ::1.
)"},
    {"cert rotate-ca", R"(
Run 'cert rotate-ca begin', 'cert renew' and 'cert rotate-ca finish'.  After each, copy the
directories to all nodes and users, and ca.crt to clients without a certificate.  Until the
renewal, new certificates are signed by the old CA.  finish refuses while one depends on it.
)"},
    {"auth unify", R"(
A keyspace is separate if it has turned auth on by itself, or if version 0.3.0 has left it in a
secured cluster.  Afterwards it has the cluster's state of auth, and admits the users with a
cluster-wide role.  Its local users, keys and leases stay.  Its root loses a password that it
has inherited from 'default'.  Its mirrors then need the cluster's root.  Give the clients of an
open keyspace their credentials first.

The command shows who gains access, and asks.  It needs root in 'default' and in each keyspace:
the same password or certificate, or --token-dir.  With --keyspace, that keyspace's root is enough.
)"},
    {"user add", R"(
Without --keyspace, this is a cluster user, who can get roles in any keyspace:

  kvstore-client --keyspace shop user grant alice root

With --issuer, the user needs no credential of its own.  A token of that issuer in the nodes'
auth.issuers acts as the user if it has every --claim, exactly or in a list.
)"},
    {"user delete", R"(
A cluster user loses access to every keyspace.  If a keyspace has a local user of this name, the
command deletes the cluster user, and fails with the names of those keyspaces.
)"},
    {"audit", R"(
It needs no server.  Give it the files of all nodes, including rotated ones: it merges them by
time.  A line begins with the time, node, user, address, request and status; - stands for an absent
field.  --format json prints the original lines.

--key and --prefix also find the ranges and permissions that cover such a key.  A hashed key
matches only if it is equal.  Damaged lines and lost records are reported on standard error.  The
exit code is 1 if no record matches.
)"},
    {"bench", R"(
Without --rate, each connection sends a request as soon as it has the previous response.  With
--rate, requests are scheduled at even intervals, and their latency counts from the scheduled
time.  A batch counts as one request.  Errors are counted by kind, and have no latency.
)"},
};

}  // namespace

std::string_view notes_of(std::string_view command) {
  for (const auto& [name, notes] : kNotes) {
    if (name == command) return notes;
  }
  return {};
}

}  // namespace kvstore::cli
