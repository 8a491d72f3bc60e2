# Goal: alerts fire for dead nodes, by name, and not for removed ones; for certificates; and for backups.
# Method: promtool evaluates deploy/alerts.yml over sample series.
rule_files: [../../deploy/alerts.yml]
evaluation_interval: 15s
tests:
  - name: one member is dead, another was removed
    interval: 15s
    input_series:
      - {series: 'up{job="kv",instance="a"}', values: '1x40'}
      - {series: 'up{job="kv",instance="b"}', values: '1x10 0x30'}
      - {series: 'up{job="other",instance="c"}', values: '0x40'}
      - {series: 'kvstore_raft_has_leader{job="kv",instance="a"}', values: '1x40'}
      - {series: 'kvstore_raft_has_leader{job="kv",instance="b"}', values: '1x10 stale'}
      - {series: 'kvstore_raft_is_leader{job="kv",instance="a"}', values: '1x40'}
      - {series: 'kvstore_peer_info{job="kv",instance="a",peer="0b",node_id="node2"}', values: '1x40'}
      - {series: 'kvstore_peer_info{job="kv",instance="a",peer="0c",node_id="node3"}', values: '1x10 stale'}
      - {series: 'kvstore_peer_active{job="kv",instance="a",peer="0b"}', values: '1x10 0x30'}
      - {series: 'kvstore_peer_active{job="kv",instance="a",peer="0c"}', values: '1x8 0x1 stale'}
    alert_rule_test:
      - eval_time: 5m
        alertname: KvstoreNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: b}
            exp_annotations:
              summary: Prometheus cannot scrape b
              action: Start the node. If it shut itself down, its log gives the reason.
              runbook: docs/reference/runbook.md#kvstorenodedown
      - eval_time: 5m
        alertname: KvstorePeerDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: a, peer: 0b, node_id: node2}
            exp_annotations:
              summary: node2 (0b) is not responding to the leader a
              action: Find the member with kvstore-client cluster-status. Start it, or remove it permanently.
              runbook: docs/reference/runbook.md#kvstorepeerdown
      - {eval_time: 5m, alertname: KvstoreAllDown, exp_alerts: []}
  - name: one keyspace is lost, another has had an election
    interval: 15s
    input_series:
      - {series: 'kvstore_cluster_keyspace_unavailable{instance="a",name="default"}', values: '0x8'}
      - {series: 'kvstore_cluster_keyspace_unavailable{instance="a",name="events"}', values: '1x8'}
      - {series: 'kvstore_cluster_keyspace_unavailable{instance="a",name="jobs"}', values: '1 stale'}
    alert_rule_test:
      - eval_time: 1m
        alertname: KvstoreKeyspaceUnavailable
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, name: events}
            exp_annotations:
              summary: the keyspace events has no leader and cannot serve writes or linearizable reads
              action: Run kvstore-client cluster-status, which names the cause and the remedy.
              runbook: docs/reference/runbook.md#kvstorekeyspaceunavailable
  - name: one node is cut off, another has caught up again
    interval: 15s
    input_series:
      - {series: 'kvstore_state_age_seconds{instance="a"}', values: '0+15x8'}
      - {series: 'kvstore_state_age_seconds{instance="b"}', values: '0 15 30 0.3x5'}
    alert_rule_test:
      - {eval_time: 30s, alertname: KvstoreStateStale, exp_alerts: []}
      - eval_time: 2m
        alertname: KvstoreStateStale
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: a may serve data that is 2m 0s old
              action: Check its link to the leader, and its disk. Send its clients to another node meanwhile.
              runbook: docs/reference/runbook.md#kvstorestatestale
  - name: all nodes are dead
    interval: 15s
    input_series:
      - {series: 'up{job="kv",instance="a"}', values: '1x10 0x30'}
      - {series: 'kvstore_raft_has_leader{job="kv",instance="a"}', values: '1x10 stale'}
    alert_rule_test:
      - eval_time: 5m
        alertname: KvstoreAllDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Prometheus cannot scrape any kvstore node
              action: Check the machines and the network, then each node's log.
              runbook: docs/reference/runbook.md#kvstorealldown
  - name: certificates have 6, 29 and 31 days left; one reload fails once, and one keeps failing
    interval: 1m
    input_series:
      - {series: 'kvstore_tls_certificate_not_after_seconds{instance="a",file="node.crt"}', values: '518400x40'}
      - {series: 'kvstore_tls_certificate_not_after_seconds{instance="b",file="ca.crt"}', values: '2505600x40'}
      - {series: 'kvstore_tls_certificate_not_after_seconds{instance="c",file="node.crt"}', values: '2678400x40'}
      - {series: 'kvstore_tls_certificate_lifetime_seconds{instance="a",file="node.crt"}', values: '31536000x40'}
      # This one is valid for a day, and half of it is left.
      - {series: 'kvstore_tls_certificate_not_after_seconds{instance="d",file="node.crt"}', values: '45000x40'}
      - {series: 'kvstore_tls_certificate_lifetime_seconds{instance="d",file="node.crt"}', values: '86400x40'}
      - {series: 'kvstore_tls_reloads_total{instance="a",result="failed"}', values: '0x20 1x20'}
      - {series: 'kvstore_tls_reloads_total{instance="b",result="failed"}', values: '0+6x40'}
    alert_rule_test:
      - eval_time: 30m
        alertname: KvstoreCertificateExpiresSoon
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, file: node.crt}
            exp_annotations:
              summary: node.crt on a expires in less than 30 days
              action: &renew Run kvstore-client cert renew, or cert rotate-ca for a CA, and copy the files to the node. It needs no restart.
              runbook: docs/reference/runbook.md#kvstorecertificateexpiressoon
          - exp_labels: {severity: warning, instance: b, file: ca.crt}
            exp_annotations:
              summary: ca.crt on b expires in less than 30 days
              action: *renew
              runbook: docs/reference/runbook.md#kvstorecertificateexpiressoon
      - eval_time: 30m
        alertname: KvstoreCertificateExpiresVerySoon
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, file: node.crt}
            exp_annotations:
              summary: node.crt on a expires in less than 7 days; its connections will then fail
              action: *renew
              runbook: docs/reference/runbook.md#kvstorecertificateexpiresverysoon
      - eval_time: 30m
        alertname: KvstoreCertificateReloadFails
        exp_alerts:
          - exp_labels: {severity: warning, instance: b, result: failed}
            exp_annotations:
              summary: b cannot load its changed TLS files and still uses the old ones
              action: The node's log gives the reason. Repair the files before the node restarts.
              runbook: docs/reference/runbook.md#kvstorecertificatereloadfails
  - name: an issuer fails briefly for one node, and lastingly for another
    interval: 1m
    input_series:
      - {series: 'kvstore_auth_issuers_failing{instance="a"}', values: '0x25 1x15'}
      - {series: 'kvstore_auth_issuers_failing{instance="b"}', values: '1x40'}
    alert_rule_test:
      - eval_time: 30m
        alertname: KvstoreIssuerUnreachable
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: b cannot refresh the keys of an outside issuer
              action: The node's log gives the reason. Tokens with a new key fail, and withdrawn keys still work.
              runbook: docs/reference/runbook.md#kvstoreissuerunreachable
  - name: audit records are lost, or the file cannot be written
    interval: 1m
    input_series:
      - {series: 'kvstore_audit_lost_total{instance="a"}', values: '0x20 5x20'}
      - {series: 'kvstore_audit_lost_total{instance="b"}', values: '5x40'}
      - {series: 'kvstore_audit_failing{instance="b"}', values: '0x40'}
      - {series: 'kvstore_audit_failing{instance="c"}', values: '0x20 1x20'}
    alert_rule_test:
      - eval_time: 30m
        alertname: KvstoreAuditLogIncomplete
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: a has lost audit records or cannot write its audit file
              action: &audit The node's log gives the reason. Check the free space and the speed of the disk that holds audit.file.
              runbook: docs/reference/runbook.md#kvstoreauditlogincomplete
          - exp_labels: {severity: critical, instance: c}
            exp_annotations:
              summary: c has lost audit records or cannot write its audit file
              action: *audit
              runbook: docs/reference/runbook.md#kvstoreauditlogincomplete
  - name: one standby lags briefly, one has lost its mirror, and one mirror keeps copying bases
    interval: 1m
    input_series:
      - {series: 'kvstore_standby_lag_seconds{instance="primary"}', values: '0x60'}
      - {series: 'kvstore_standby_lag_seconds{instance="brief"}', values: '1x58 70 130'}
      - {series: 'kvstore_standby_lag_seconds{instance="lost",keyspace="events"}', values: '0x50 60+60x9'}
      - {series: 'kvstore_mirror_bases_total{instance="twice"}', values: '0 1x29 2x29'}
      - {series: 'kvstore_mirror_bases_total{instance="often"}', values: '0 1x19 2x19 3x19'}
    alert_rule_test:
      - eval_time: 60m
        alertname: KvstoreStandbyLags
        exp_alerts:
          - exp_labels: {severity: critical, instance: lost, keyspace: events}
            exp_annotations:
              summary: lost (keyspace events) may lack the primary's writes of the last 10m 0s
              action: Run kvstore-client mirror status on this cluster, and read the mirror's log with journalctl -u kvstore-mirror.
              runbook: docs/reference/runbook.md#kvstorestandbylags
      - eval_time: 60m
        alertname: KvstoreMirrorRepeatsBases
        exp_alerts:
          - exp_labels: {severity: warning, instance: often}
            exp_annotations:
              summary: the mirror on often has begun 3 full copies in 6 hours
              action: Its log gives the reason. If changes were compacted, raise history.bytes_max and history.keep_ms on the source.
              runbook: docs/reference/runbook.md#kvstoremirrorrepeatsbases
  - name: one backup is healthy and has a standby, one is stuck, and one has lost its agent
    interval: 1m
    input_series:
      - {series: 'kvstore_backup_active{name="good",instance="a"}', values: '1x90'}
      - {series: 'kvstore_backup_active{name="good",instance="b"}', values: '0x90'}
      - {series: 'kvstore_backup_active{name="stuck",instance="c"}', values: '1x90'}
      - {series: 'kvstore_backup_active{name="lost",instance="d"}', values: '1x5 stale'}
      - {series: 'kvstore_backup_changes_timestamp_seconds{name="good",instance="a"}', values: '0+60x90'}
      - {series: 'kvstore_backup_changes_timestamp_seconds{name="good",instance="b"}', values: '0x90'}
      - {series: 'kvstore_backup_changes_timestamp_seconds{name="stuck",instance="c"}', values: '0x90'}
      - {series: 'kvstore_backup_changes_interval_seconds{name="good",instance="a"}', values: '10x90'}
      - {series: 'kvstore_backup_changes_interval_seconds{name="good",instance="b"}', values: '10x90'}
      - {series: 'kvstore_backup_changes_interval_seconds{name="stuck",instance="c"}', values: '10x90'}
      - {series: 'kvstore_backup_base_timestamp_seconds{name="good",instance="a"}', values: '0x90'}
      - {series: 'kvstore_backup_base_timestamp_seconds{name="stuck",instance="c"}', values: '0x90'}
      - {series: 'kvstore_backup_base_interval_seconds{name="good",instance="a"}', values: '21600x90'}
      - {series: 'kvstore_backup_base_interval_seconds{name="stuck",instance="c"}', values: '600x90'}
      - {series: 'kvstore_backup_gaps_total{name="good",instance="a"}', values: '1x90'}
      - {series: 'kvstore_backup_gaps_total{name="stuck",instance="c"}', values: '0x60 1x30'}
      - {series: 'kvstore_backup_failing{name="good",instance="a"}', values: '0x78 1 0x10'}
      - {series: 'kvstore_backup_failing{name="stuck",instance="c"}', values: '0x60 1x30'}
      - {series: 'kvstore_state_revision{instance="long"}', values: '10000+100x90'}
      - {series: 'kvstore_state_revision{instance="short"}', values: '10000+100x90'}
      - {series: 'kvstore_state_compacted_revision{instance="long"}', values: '4000+100x90'}
      - {series: 'kvstore_state_compacted_revision{instance="short"}', values: '9800+100x90'}
    promql_expr_test:
      - eval_time: 80m
        expr: count by (alertname, name, instance) (ALERTS{alertname=~"KvstoreBackup.*",alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="KvstoreBackupAgentDown",name="lost"}', value: 1}
          - {labels: '{alertname="KvstoreBackupChangesOld",name="stuck",instance="c"}', value: 1}
          - {labels: '{alertname="KvstoreBackupBaseOld",name="stuck",instance="c"}', value: 1}
          - {labels: '{alertname="KvstoreBackupFailing",name="stuck",instance="c"}', value: 1}
          - {labels: '{alertname="KvstoreBackupGap",name="stuck",instance="c"}', value: 1}
          - {labels: '{alertname="KvstoreBackupHistoryShort",instance="short"}', value: 1}
