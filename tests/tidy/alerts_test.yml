# Goal: alerts fire for dead nodes, by name, and not for removed ones.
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
      - eval_time: 5m
        alertname: KvstorePeerDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kv, instance: a, peer: 0b, node_id: node2}
            exp_annotations:
              summary: node2 (0b) is not responding to the leader a
              action: Find the member with kvstore-client cluster-status. Start it, or remove it permanently.
      - {eval_time: 5m, alertname: KvstoreAllDown, exp_alerts: []}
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
