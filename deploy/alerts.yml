# Alert rules for Prometheus.  Every metric is explained in host/METRICS.md or docs/reference/backups.md.
# The package kvstore-server installs the runbook below /usr/share/doc/kvstore-server.
groups:
  - name: kvstore
    rules:
      - alert: KvstoreNoLeader
        expr: kvstore_raft_has_leader == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.keyspace }} (keyspace {{ . }}){{ end }} has no leader and cannot serve writes or linearizable reads"
          action: "Check which members are down or partitioned. A majority of the voters must be able to reach each other."
          runbook: docs/reference/runbook.md#kvstorenoleader
      - alert: KvstoreAllDown
        expr: absent(kvstore_raft_has_leader)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape any kvstore node"
          action: "Check the machines and the network, then each node's log."
          runbook: docs/reference/runbook.md#kvstorealldown
      - alert: KvstoreNodeDown
        expr: up == 0 and last_over_time(kvstore_raft_has_leader[1d])
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          action: "Start the node. If it shut itself down, its log gives the reason."
          runbook: docs/reference/runbook.md#kvstorenodedown
      - alert: KvstoreLeaderUnstable
        expr: increase(kvstore_raft_leader_changes_total[15m]) > 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.keyspace }} (keyspace {{ . }}){{ end }} saw leadership change {{ $value }} times in 15 minutes"
          action: "Check log write latency and CPU load on the members. A slow disk can cause leader changes."
          runbook: docs/reference/runbook.md#kvstoreleaderunstable
      - alert: KvstorePeerDown
        expr: (kvstore_peer_active == 0 and on (instance) kvstore_raft_is_leader{keyspace=""} == 1) + on (instance, peer) group_left (node_id) kvstore_peer_info
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node_id }} ({{ $labels.peer }}) is not responding to the leader {{ $labels.instance }}"
          action: "Find the member with kvstore-client cluster-status. Start it, or remove it permanently."
          runbook: docs/reference/runbook.md#kvstorepeerdown
      - alert: KvstoreKeyspaceUnavailable
        expr: kvstore_cluster_keyspace_unavailable{name!="default"} == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "the keyspace {{ $labels.name }} has no leader and cannot serve writes or linearizable reads"
          action: "Run kvstore-client cluster-status, which names the cause and the remedy."
          runbook: docs/reference/runbook.md#kvstorekeyspaceunavailable
      - alert: KvstoreKeyspaceWithoutBackup
        expr: kvstore_cluster_keyspace_without_backup == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the keyspace {{ $labels.name }} has no backup, while others have one"
          action: "Run the backup agent without --keyspace, and give its user access to every keyspace."
          runbook: docs/reference/runbook.md#kvstorekeyspacewithoutbackup
      - alert: KvstoreReplicaDown
        expr: kvstore_cluster_silent_members{keyspace!=""} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a replica of the keyspace {{ $labels.keyspace }} is not responding to its leader {{ $labels.instance }}"
          action: "Find it with kvstore-client keyspace list. Start its node, or move the replica."
          runbook: docs/reference/runbook.md#kvstorereplicadown
      - alert: KvstoreMemberReverted
        expr: kvstore_cluster_reverted_members > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.keyspace }} (keyspace {{ . }}){{ end }} detected a member that was restored from an old disk image; it does not count toward a quorum"
          action: "Find the member with kvstore-client cluster-status. Remove it, empty its data directory and add it again; never restore a member from a disk snapshot."
          runbook: docs/reference/runbook.md#kvstorememberreverted
      - alert: KvstorePeerLags
        expr: (kvstore_peer_lag_entries > 10000) * on (instance, peer) group_left (node_id) kvstore_peer_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node_id }} ({{ $labels.peer }}) is {{ $value }} log entries behind the leader"
          action: "Compare its disk and network with those of the other members. If it falls behind the retained log, it will need a snapshot."
          runbook: docs/reference/runbook.md#kvstorepeerlags
      - alert: KvstoreStateStale
        expr: kvstore_state_age_seconds > 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.keyspace }} (keyspace {{ . }}){{ end }} may serve data that is {{ $value | humanizeDuration }} old"
          action: "Check its link to the leader, and its disk. Send its clients to another node meanwhile."
          runbook: docs/reference/runbook.md#kvstorestatestale
      - alert: KvstoreApplyLags
        expr: kvstore_raft_commit_index - kvstore_raft_applied_index > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.keyspace }} (keyspace {{ . }}){{ end }} has {{ $value }} committed entries waiting to be applied"
          action: "Its state engine or disk is too slow for the write load."
          runbook: docs/reference/runbook.md#kvstoreapplylags
      - alert: KvstoreLogWriteSlow
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(kvstore_plugin_call_seconds_bucket{interface="log",call="write"}[5m]))) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "1% of log writes on {{ $labels.instance }} take longer than {{ $value }} s"
          action: "The disk is busy or failing; every write waits for it."
          runbook: docs/reference/runbook.md#kvstorelogwriteslow
      - alert: KvstoreDiskSpaceLow
        expr: max without (keyspace) (kvstore_disk_space_low) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "free disk space on {{ $labels.instance }} or one of its followers is below limits.disk_reserve_bytes: writes get 507"
          action: "Free up disk space. Deletes and reads still work."
          runbook: docs/reference/runbook.md#kvstorediskspacelow
      - alert: KvstoreQueueNearlyFull
        expr: kvstore_engine_proposals{keyspace=""} / kvstore_engine_proposals_limit > 0.8 or kvstore_engine_proposal_bytes{keyspace=""} / kvstore_engine_proposal_bytes_limit > 0.8 or kvstore_engine_reads_waiting{keyspace=""} / kvstore_engine_reads_waiting_limit > 0.8 or kvstore_http_requests_open / kvstore_http_requests_open_limit > 0.8 or kvstore_http_connections / kvstore_http_connections_limit > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "a queue on {{ $labels.instance }} is at {{ $value | humanizePercentage }}: clients will get 429"
          action: "Send fewer or larger requests, or use faster disks."
          runbook: docs/reference/runbook.md#kvstorequeuenearlyfull
      - alert: KvstoreLeasesNearlyFull
        expr: (kvstore_leases + kvstore_ttl_keys) / kvstore_leases_limit > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "leases and keys with a TTL on {{ $labels.instance }}{{ with $labels.keyspace }} (keyspace {{ . }}){{ end }} are at {{ $value | humanizePercentage }} of their limit; at the limit, grants and puts with a TTL get 429"
          action: "Look for a client that leaks leases, or attach many keys to one lease instead of using per-key TTLs."
          runbook: docs/reference/runbook.md#kvstoreleasesnearlyfull
      - alert: KvstoreServerErrors
        expr: sum by (instance) (rate(kvstore_http_requests_total{code=~"5..",route!~"health|readyz"}[5m])) / sum by (instance) (rate(kvstore_http_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail"
          action: "Check the error codes in the dashboard: 503 no leader, 504 unknown outcome, 507 no space."
          runbook: docs/reference/runbook.md#kvstoreservererrors
      - alert: KvstoreStateDiverged
        expr: kvstore_state_divergences_total > 0
        labels: {severity: critical}
        annotations:
          summary: "a comparison on {{ $labels.instance }}{{ with $labels.keyspace }} (keyspace {{ . }}){{ end }} found members with different states"
          action: "GET /api/v1/admin/hash lists the members. Rebuild the one that differs."
          runbook: docs/reference/runbook.md#kvstorestatediverged
      - alert: KvstoreDamageFound
        expr: kvstore_damage_timestamp_seconds > 0 and time() - kvstore_damage_timestamp_seconds < 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found damaged data"
          action: "Check its disk. 'kvstore-client cluster-status' shows whether it is repaired."
          runbook: docs/reference/runbook.md#kvstoredamagefound
      - alert: KvstoreDamageRemains
        expr: kvstore_damaged > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "the damage on {{ $labels.instance }}{{ with $labels.keyspace }} (keyspace {{ . }}){{ end }} is not repaired"
          action: "'kvstore-client cluster-status' says what the repair needs."
          runbook: docs/reference/runbook.md#kvstoredamageremains
      - alert: KvstoreCannotRestart
        expr: kvstore_next_start_fails == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} runs, but could not start again"
          action: "Do not stop it. 'kvstore-client health' names the file or setting to repair."
          runbook: docs/reference/runbook.md#kvstorecannotrestart
      - alert: KvstorePluginBug
        expr: kvstore_plugin_bugs_total > 0
        labels: {severity: warning}
        annotations:
          summary: "plugin {{ $labels.plugin }} on {{ $labels.instance }} violated its interface contract"
          action: "Find the PLUGIN_BUG line in the log and report it to the plugin's author."
          runbook: docs/reference/runbook.md#kvstorepluginbug
      - alert: KvstoreFileDescriptors
        expr: process_open_fds{job=~".*kvstore.*"} / process_max_fds{job=~".*kvstore.*"} > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its file descriptors open"
          action: "Raise LimitNOFILE, or lower max_connections of the API plugin."
          runbook: docs/reference/runbook.md#kvstorefiledescriptors
      - alert: KvstoreLogLinesDropped
        expr: increase(kvstore_log_lines_dropped_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not write {{ $value }} log lines in 15 minutes"
          action: "Check that its stderr is being read and that the disk holding log_file has free space."
          runbook: docs/reference/runbook.md#kvstoreloglinesdropped
      # A short-lived certificate is reported only in the last quarter and tenth of its lifetime.
      - alert: KvstoreCertificateExpiresSoon
        expr: |
          kvstore_tls_certificate_not_after_seconds - time() < 30 * 86400
          unless kvstore_tls_certificate_not_after_seconds - time() > kvstore_tls_certificate_lifetime_seconds / 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} on {{ $labels.instance }} expires in less than 30 days"
          action: "Run kvstore-client cert renew, or cert rotate-ca for a CA, and copy the files to the node. It needs no restart."
          runbook: docs/reference/runbook.md#kvstorecertificateexpiressoon
      - alert: KvstoreCertificateExpiresVerySoon
        expr: |
          kvstore_tls_certificate_not_after_seconds - time() < 7 * 86400
          unless kvstore_tls_certificate_not_after_seconds - time() > kvstore_tls_certificate_lifetime_seconds / 10
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.file }} on {{ $labels.instance }} expires in less than 7 days; its connections will then fail"
          action: "Run kvstore-client cert renew, or cert rotate-ca for a CA, and copy the files to the node. It needs no restart."
          runbook: docs/reference/runbook.md#kvstorecertificateexpiresverysoon
      # A single failure is normal while the key and the certificate are being replaced.
      - alert: KvstoreCertificateReloadFails
        expr: increase(kvstore_tls_reloads_total{result="failed"}[15m]) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot load its changed TLS files and still uses the old ones"
          action: "The node's log gives the reason. Repair the files before the node restarts."
          runbook: docs/reference/runbook.md#kvstorecertificatereloadfails
      - alert: KvstoreIssuerUnreachable
        expr: kvstore_auth_issuers_failing > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot refresh the keys of an outside issuer"
          action: "The node's log gives the reason. Tokens with a new key fail, and withdrawn keys still work."
          runbook: docs/reference/runbook.md#kvstoreissuerunreachable
      - alert: KvstoreAuditLogIncomplete
        expr: increase(kvstore_audit_lost_total[15m]) > 0 or kvstore_audit_failing == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost audit records or cannot write its audit file"
          action: "The node's log gives the reason. Check the free space and the speed of the disk that holds audit.file."
          runbook: docs/reference/runbook.md#kvstoreauditlogincomplete
      # The lag also grows without a mirror, and on a cluster that stays demoted or fenced.
      - alert: KvstoreStandbyLags
        expr: kvstore_standby_lag_seconds > 60
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.keyspace }} (keyspace {{ . }}){{ end }} may lack the primary's writes of the last {{ $value | humanizeDuration }}"
          action: "Run kvstore-client mirror status on this cluster, and read the mirror's log with journalctl -u kvstore-mirror."
          runbook: docs/reference/runbook.md#kvstorestandbylags
      # This rule needs the --metrics of kvstore-client mirror run.
      - alert: KvstoreMirrorRepeatsBases
        expr: round(increase(kvstore_mirror_bases_total[6h])) >= 3
        labels: {severity: warning}
        annotations:
          summary: "the mirror on {{ $labels.instance }} has begun {{ $value }} full copies in 6 hours"
          action: "Its log gives the reason. If changes were compacted, raise history.bytes_max and history.keep_ms on the source."
          runbook: docs/reference/runbook.md#kvstoremirrorrepeatsbases
      # The remaining rules need the --metrics of kvstore-client backup run.
      - alert: KvstoreBackupAgentDown
        expr: max by (name) (last_over_time(kvstore_backup_active[7d])) unless max by (name) (kvstore_backup_active == 1)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "no agent is writing the backup {{ $labels.name }}"
          action: "Read the agent's log with journalctl -u kvstore-backup, and start it again."
          runbook: docs/reference/runbook.md#kvstorebackupagentdown
      - alert: KvstoreBackupChangesOld
        expr: time() - kvstore_backup_changes_timestamp_seconds > 300 + 2 * kvstore_backup_changes_interval_seconds and kvstore_backup_active == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the backup {{ $labels.name }} lacks the changes of more than 5 minutes"
          action: "The log of the agent on {{ $labels.instance }} gives the reason. Check the destination and the space in its TMPDIR."
          runbook: docs/reference/runbook.md#kvstorebackupchangesold
      - alert: KvstoreBackupBaseOld
        expr: time() - kvstore_backup_base_timestamp_seconds > 2 * kvstore_backup_base_interval_seconds and kvstore_backup_active == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the backup {{ $labels.name }} has had no base snapshot for two intervals"
          action: "The log of the agent on {{ $labels.instance }} gives the reason. The destination and its TMPDIR each need space for a whole snapshot."
          runbook: docs/reference/runbook.md#kvstorebackupbaseold
      - alert: KvstoreBackupFailing
        expr: avg_over_time(kvstore_backup_failing[5m]) > 0.5
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "the backup {{ $labels.name }} lacks {{ with $labels.keyspace }}the keyspace {{ . }}{{ else }}the current list of keyspaces{{ end }}"
          action: "The log of the agent on {{ $labels.instance }} gives the reason. Each keyspace must have a leader, and accept the agent's credential."
          runbook: docs/reference/runbook.md#kvstorebackupfailing
      - alert: KvstoreBackupGap
        expr: kvstore_backup_gaps_total > 0 unless kvstore_backup_gaps_total == kvstore_backup_gaps_total offset 1h
        labels: {severity: warning}
        annotations:
          summary: "the backup {{ $labels.name }} has a new gap, whose moments cannot be restored"
          action: "Check with kvstore-client backup list that a new period has begun. If changes were compacted, raise history.bytes_max and history.keep_ms."
          runbook: docs/reference/runbook.md#kvstorebackupgap
      - alert: KvstoreBackupHistoryShort
        expr: kvstore_state_compacted_revision > kvstore_state_revision offset 5m and on () kvstore_backup_active
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}{{ with $labels.keyspace }} (keyspace {{ . }}){{ end }} keeps less than 5 minutes of history, so a short outage of the backup causes a gap"
          action: "Raise history.bytes_max or history.keep_ms on all nodes."
          runbook: docs/reference/runbook.md#kvstorebackuphistoryshort
