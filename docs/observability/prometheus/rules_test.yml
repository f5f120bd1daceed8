# Run with promtool test rules. Checks that each alert fires when it should, and that a
# healthy cluster raises none.
rule_files:
  - rules.yml
evaluation_interval: 15s
group_eval_order: [leadership-recorded, leadership-alerts] # otherwise the order is random, and an alert may fire one evaluation later

tests:
  - name: a healthy cluster
    interval: 15s
    input_series:
      - series: 'up{job="leadership", instance="a"}'
        values: '1x60'
      - series: 'mesh_leadership_ready{job="leadership", instance="a"}'
        values: '1x60'
      - series: 'mesh_leadership_registrar{job="leadership", instance="a"}'
        values: '1x60'
      - series: 'mesh_leadership_scopes{job="leadership", instance="a", state="unled"}'
        values: '0x60'
      - series: 'mesh_leadership_handovers{job="leadership", instance="a", state="stuck"}'
        values: '0x60'
      - series: 'mesh_leadership_transitions_total{job="leadership", instance="a", scope_kind="shard", transition="elected"}'
        values: '64x60'
      - series: 'mesh_leadership_transitions_total{job="leadership", instance="a", scope_kind="shard", transition="expired"}'
        values: '0x20 22x40'
      - series: 'mesh_leadership_split_brain_total{job="leadership", instance="a", reason="two-claimants"}'
        values: '0x60'
      - series: 'mesh_leadership_sla_breaches_total{job="leadership", instance="a"}'
        values: '0x60'
      - series: 'mesh_leadership_registrar_terms_total{job="leadership", instance="a"}'
        values: '1x60'
      - series: 'mesh_leadership_election_duration_ms_bucket{job="leadership", instance="a", le="2000"}'
        values: '0x60'
      - series: 'mesh_leadership_election_duration_ms_bucket{job="leadership", instance="a", le="3000"}' # killed leaders
        values: '0+1x60'
      - series: 'mesh_leadership_election_duration_ms_bucket{job="leadership", instance="a", le="+Inf"}'
        values: '0+1x60'
      - series: 'mesh_leadership_persist_duration_seconds_bucket{job="leadership", instance="a", le="0.0064"}'
        values: '0+10x60'
      - series: 'mesh_leadership_persist_duration_seconds_bucket{job="leadership", instance="a", le="+Inf"}'
        values: '0+10x60'
      - series: 'mesh_leadership_keepalives_total{job="leadership", instance="a", outcome="sent"}'
        values: '1+40x60'
      - series: 'mesh_leadership_keepalives_total{job="leadership", instance="a", outcome="acknowledged"}'
        values: '0+40x60'
      - series: 'mesh_leadership_committed_index{job="leadership", instance="a"}'
        values: '0+9x60'
      - series: 'mesh_leadership_applied_index{job="leadership", instance="a"}'
        values: '0+9x60'
      - series: 'mesh_gossip_members{job="leadership", instance="a", status="dead"}'
        values: '0x60'
      - series: 'mesh_leadership_requests_refused_total{job="leadership", instance="a", api="grpc", reason="rate"}'
        values: '0+1x60'
      - series: 'mesh_leadership_streams_refused_total{job="leadership", instance="a", api="sse"}'
        values: '3x60'
      - series: 'mesh_leadership_leader_series_omitted{job="leadership", instance="a"}'
        values: '0x60'
      - series: 'mesh_leadership_log_lines_dropped_total{job="leadership", instance="a"}'
        values: '0x60'
      - series: 'process_open_fds{job="leadership", instance="a"}'
        values: '30x60'
      - series: 'process_max_fds{job="leadership", instance="a"}'
        values: '1000x60'
      - series: 'mesh_leadership_store_up{job="leadership", instance="a"}'
        values: '1x60'
      - series: 'mesh_leadership_certificate_expiry_timestamp_seconds{job="leadership", instance="a"}'
        values: '2592000x60'
      - series: 'mesh_leadership_ca_expiry_timestamp_seconds{job="leadership", instance="a"}'
        values: '31536000x60'
      - series: 'mesh_leadership_member_certificates_expiring{job="leadership", instance="a"}'
        values: '0x60'
      - series: 'mesh_leadership_certificate_reload_failing{job="leadership", instance="a"}'
        values: '0x60'
      - series: 'mesh_leadership_trust_problems{job="leadership", instance="a", kind="keys-old"}'
        values: '0x60'
      - series: 'mesh_leadership_config_reload_failing{job="leadership", instance="a"}'
        values: '0x60'
      - series: 'mesh_leadership_scopes{job="leadership", instance="a", state="idle"}'
        values: '3x60'
      - series: 'mesh_leadership_job_period_seconds{job="leadership", instance="a", scope="backup"}'
        values: '3600x60'
      - series: 'mesh_leadership_job_last_run_timestamp_seconds{job="leadership", instance="a", scope="backup"}'
        values: '1x60'
      - series: 'mesh_leadership_job_last_success_timestamp_seconds{job="leadership", instance="a", scope="backup"}'
        values: '2x60'
      - series: 'mesh_leadership_job_last_run_result{job="leadership", instance="a", scope="backup", result="succeeded"}'
        values: '1x60'
    promql_expr_test:
      - {eval_time: 12m, expr: ALERTS, exp_samples: []}

  - name: LeadershipSplitBrain
    interval: 15s
    input_series:
      - series: 'mesh_leadership_split_brain_total{job="leadership", instance="a", reason="two-claimants"}'
        values: '0x5 1x30'
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipSplitBrain"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipSplitBrain", alertstate="firing", job="leadership", reason="two-claimants", severity="critical"}', value: 1}]

  - name: LeadershipNoRegistrar
    interval: 15s
    input_series:
      - series: 'mesh_leadership_registrar{job="leadership", instance="a"}'
        values: '1x5 0x30'
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipNoRegistrar"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipNoRegistrar", alertstate="firing", job="leadership", severity="critical"}', value: 1}]

  - name: LeadershipScopesUnled
    interval: 15s
    input_series:
      - series: 'mesh_leadership_scopes{job="leadership", instance="a", state="unled"}'
        values: '0x5 2x30'
      - series: 'mesh_leadership_ready{job="leadership", instance="a"}'
        values: '1x40'
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipScopesUnled"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipScopesUnled", alertstate="firing", job="leadership", severity="critical"}', value: 1}]

  - name: LeadershipElectionWindowMissed
    interval: 15s
    input_series:
      - series: 'mesh_leadership_sla_breaches_total{job="leadership", instance="a"}'
        values: '0x5 1x30'
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipElectionWindowMissed"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipElectionWindowMissed", alertstate="firing", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipClusterDown
    interval: 15s
    input_series:
      - series: 'up{job="leadership", instance="a"}'
        values: '1x5 0x30'
      - series: 'mesh_leadership_registrar{job="leadership", instance="a"}'
        values: '1x5 stale'
    promql_expr_test:
      - eval_time: 1m
        expr: ALERTS{alertname="LeadershipClusterDown"}
        exp_samples: []
      - eval_time: 4m
        expr: ALERTS{alertname="LeadershipClusterDown"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipClusterDown", alertstate="firing", job="leadership", severity="critical"}', value: 1}]

  - name: the job names of the Prometheus Operator and of the chart
    interval: 15s
    input_series:
      - {series: 'up{job="leaderd", instance="a", pod="a"}', values: '1x5 0x30'}
      - {series: 'up{job="leaderd/shop/elections", instance="a", pod="a"}', values: '1x5 stale'}
      - {series: 'up{job="leaderboard", instance="a"}', values: '1x5 0x30'}
    promql_expr_test:
      - eval_time: 4m
        expr: ALERTS{alertname="LeadershipClusterDown"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipClusterDown", alertstate="firing", job="leaderd", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="LeadershipClusterDown", alertstate="firing", job="leaderd/shop/elections", severity="critical"}', value: 1}

  - name: the targets disappear from service discovery
    interval: 15s
    input_series:
      - series: 'up{job="leadership", instance="a"}'
        values: '1x5 stale'
    promql_expr_test:
      - eval_time: 20m
        expr: ALERTS{alertname="LeadershipClusterDown"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipClusterDown", alertstate="firing", job="leadership", severity="critical"}', value: 1}]

  - name: LeadershipJobMissed
    interval: 15s
    input_series:
      - series: 'mesh_leadership_ready{job="leadership", instance="a"}'
        values: '1x80'
      - series: 'mesh_leadership_job_period_seconds{job="leadership", instance="a", scope="backup"}'
        values: '600x80'
      - series: 'mesh_leadership_job_last_run_timestamp_seconds{job="leadership", instance="a", scope="backup"}'
        values: '30x80'
      - series: 'mesh_leadership_job_last_success_timestamp_seconds{job="leadership", instance="a", scope="backup"}'
        values: '60x80'
    promql_expr_test:
      - eval_time: 15m
        expr: ALERTS{alertname="LeadershipJobMissed"}
        exp_samples: []
      - eval_time: 19m
        expr: ALERTS{alertname="LeadershipJobMissed"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipJobMissed", alertstate="firing", job="leadership", scope="backup", severity="warning"}', value: 1}]

  - name: a job that says when it is overdue
    interval: 15s
    input_series:
      - series: 'mesh_leadership_ready{job="leadership", instance="a"}'
        values: '1x80'
      - series: 'mesh_leadership_job_period_seconds{job="leadership", instance="a", scope="backup"}'
        values: '60x80'
      - series: 'mesh_leadership_job_overdue_after_seconds{job="leadership", instance="a", scope="backup"}'
        values: '900x80'
      - series: 'mesh_leadership_job_last_success_timestamp_seconds{job="leadership", instance="a", scope="backup"}'
        values: '60x80'
    promql_expr_test:
      - eval_time: 15m
        expr: ALERTS{alertname="LeadershipJobMissed"}
        exp_samples: []
      - eval_time: 19m
        expr: ALERTS{alertname="LeadershipJobMissed"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipJobMissed", alertstate="firing", job="leadership", scope="backup", severity="warning"}', value: 1}]

  - name: a job that has never succeeded
    interval: 15s
    input_series:
      - series: 'mesh_leadership_ready{job="leadership", instance="a"}'
        values: '1x80'
      - series: 'mesh_leadership_job_period_seconds{job="leadership", instance="a", scope="backup"}'
        values: '600x80'
      - series: 'mesh_leadership_job_last_run_timestamp_seconds{job="leadership", instance="a", scope="backup"}'
        values: '120x80'
      - series: 'mesh_leadership_job_last_success_timestamp_seconds{job="leadership", instance="a", scope="backup"}'
        values: '0x80'
    promql_expr_test:
      - eval_time: 16m30s
        expr: ALERTS{alertname="LeadershipJobMissed"}
        exp_samples: []
      - eval_time: 19m
        expr: ALERTS{alertname="LeadershipJobMissed"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipJobMissed", alertstate="firing", job="leadership", scope="backup", severity="warning"}', value: 1}]

  - name: LeadershipJobFailed
    interval: 15s
    input_series:
      - series: 'mesh_leadership_ready{job="leadership", instance="a"}'
        values: '1x60'
      - series: 'mesh_leadership_job_last_run_timestamp_seconds{job="leadership", instance="a", scope="backup"}'
        values: '30x60'
      - series: 'mesh_leadership_job_last_run_result{job="leadership", instance="a", scope="backup", result="failed"}'
        values: '1x40 stale'
      - series: 'mesh_leadership_job_last_run_result{job="leadership", instance="a", scope="backup", result="succeeded"}'
        values: '_x41 1x19'
    promql_expr_test:
      - eval_time: 8m
        expr: ALERTS{alertname="LeadershipJobFailed"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipJobFailed", alertstate="firing", job="leadership", scope="backup", severity="warning"}', value: 1}]
      - eval_time: 12m
        expr: ALERTS{alertname="LeadershipJobFailed"}
        exp_samples: []

  - name: LeadershipNodeDown
    interval: 15s
    input_series:
      - series: 'up{job="leadership", instance="a"}'
        values: '1x5 0x30'
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipNodeDown"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipNodeDown", alertstate="firing", instance="a", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipNodeNotReady
    interval: 15s
    input_series:
      - series: 'mesh_leadership_ready{job="leadership", instance="a"}'
        values: '1x5 0x30'
      - series: 'up{job="leadership", instance="a"}'
        values: '1x40'
    promql_expr_test:
      - eval_time: 4m
        expr: ALERTS{alertname="LeadershipNodeNotReady"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipNodeNotReady", alertstate="firing", job="leadership", severity="warning"}', value: 1}]

  - name: nodes that are not ready in turn
    interval: 15s
    input_series:
      - series: 'mesh_leadership_ready{job="leadership", instance="a"}'
        values: '1x3 0x1 1x3 0x1 1x3 0x1 1x3 0x1 1x3 0x1 1x3 1x10'
      - series: 'mesh_leadership_ready{job="leadership", instance="b"}'
        values: '1x5 0x1 1x3 0x1 1x3 0x1 1x3 0x1 1x3 0x1 1x3 1x10'
      - series: 'mesh_leadership_ready{job="leadership", instance="c"}'
        values: '1x7 0x1 1x3 0x1 1x3 0x1 1x3 0x1 1x3 0x1 1x3 1x10'
    promql_expr_test:
      - eval_time: 5m
        expr: ALERTS{alertname="LeadershipNodeNotReady"}
        exp_samples: []
      - eval_time: 8m
        expr: ALERTS{alertname="LeadershipNodeNotReady"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipNodeNotReady", alertstate="firing", job="leadership", severity="warning"}', value: 1}]
      - eval_time: 10m
        expr: ALERTS{alertname="LeadershipNodeNotReady"}
        exp_samples: []

  - name: LeadershipRegistrarChanges
    interval: 15s
    input_series:
      - series: 'mesh_leadership_registrar_terms_total{job="leadership", instance="a"}'
        values: '0+1x40'
    promql_expr_test:
      - eval_time: 5m
        expr: ALERTS{alertname="LeadershipRegistrarChanges"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipRegistrarChanges", alertstate="firing", job="leadership", severity="warning"}', value: 1}]

  - name: an operator moves the registrar
    interval: 15s
    input_series:
      - series: 'mesh_leadership_registrar_terms_total{job="leadership", instance="a"}'
        values: '0+1x40'
      - series: 'mesh_leadership_records_total{job="leadership", instance="a", kind="registrar_moved"}'
        values: '0+1x40'
    promql_expr_test:
      - {eval_time: 8m, expr: ALERTS, exp_samples: []}

  - name: LeadershipChurn
    interval: 15s
    input_series:
      - series: 'mesh_leadership_transitions_total{job="leadership", instance="a", scope_kind="shard", transition="expired"}'
        values: '0+30x60'
    promql_expr_test:
      - eval_time: 5m
        expr: ALERTS{alertname="LeadershipChurn"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipChurn", alertstate="firing", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipElectionsSlow
    interval: 15s
    input_series:
      - series: 'mesh_leadership_election_duration_ms_bucket{job="leadership", instance="a", le="3000"}'
        values: '0x40'
      - series: 'mesh_leadership_election_duration_ms_bucket{job="leadership", instance="a", le="5000"}'
        values: '0+1x40'
      - series: 'mesh_leadership_election_duration_ms_bucket{job="leadership", instance="a", le="+Inf"}'
        values: '0+1x40'
    promql_expr_test:
      - eval_time: 5m
        expr: ALERTS{alertname="LeadershipElectionsSlow"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipElectionsSlow", alertstate="firing", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipDiskSlow
    interval: 15s
    input_series:
      - series: 'mesh_leadership_persist_duration_seconds_bucket{job="leadership", instance="a", le="0.1024"}'
        values: '0x60'
      - series: 'mesh_leadership_persist_duration_seconds_bucket{job="leadership", instance="a", le="0.2048"}'
        values: '0+10x60'
      - series: 'mesh_leadership_persist_duration_seconds_bucket{job="leadership", instance="a", le="+Inf"}'
        values: '0+10x60'
    promql_expr_test:
      - eval_time: 8m
        expr: ALERTS{alertname="LeadershipDiskSlow"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipDiskSlow", alertstate="firing", instance="a", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipRenewalsSlow
    interval: 15s
    input_series:
      - series: 'mesh_leadership_renewals_total{job="leadership", instance="a", outcome="timely"}'
        values: '0+92x60'
      - series: 'mesh_leadership_renewals_total{job="leadership", instance="a", outcome="late"}'
        values: '0+4x60'
      - series: 'mesh_leadership_renewals_total{job="leadership", instance="a", outcome="unanswered"}'
        values: '0+4x60'
      - series: 'mesh_leadership_renewals_total{job="leadership", instance="one-burst", outcome="timely"}'
        values: '0+100x60'
      - series: 'mesh_leadership_renewals_total{job="leadership", instance="one-burst", outcome="late"}'
        values: '0x20 100x39'
      - series: 'mesh_leadership_renewals_total{job="leadership", instance="idle", outcome="late"}'
        values: '0x60'
    promql_expr_test:
      - eval_time: 8m
        expr: ALERTS{alertname="LeadershipRenewalsSlow"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipRenewalsSlow", alertstate="firing", job="leadership", instance="a", severity="warning"}', value: 1}]

  - name: LeadershipKeepalivesUnanswered
    interval: 15s
    input_series:
      - series: 'mesh_leadership_keepalives_total{job="leadership", instance="a", outcome="sent"}'
        values: '0+40x40'
      - series: 'mesh_leadership_keepalives_total{job="leadership", instance="a", outcome="acknowledged"}'
        values: '0+20x40'
    promql_expr_test:
      - eval_time: 4m
        expr: ALERTS{alertname="LeadershipKeepalivesUnanswered"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipKeepalivesUnanswered", alertstate="firing", instance="a", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipNodeBehind
    interval: 15s
    input_series:
      - series: 'mesh_leadership_committed_index{job="leadership", instance="b"}'
        values: '20000x40'
      - series: 'mesh_leadership_applied_index{job="leadership", instance="a"}'
        values: '5x40'
    promql_expr_test:
      - eval_time: 4m
        expr: ALERTS{alertname="LeadershipNodeBehind"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipNodeBehind", alertstate="firing", instance="a", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipMembersSuspected
    interval: 15s
    input_series:
      - series: 'mesh_gossip_members{job="leadership", instance="a", status="dead"}'
        values: '0x5 1x40'
    promql_expr_test:
      - eval_time: 4m
        expr: ALERTS{alertname="LeadershipMembersSuspected"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipMembersSuspected", alertstate="firing", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipShardsNotOpen
    interval: 15s
    input_series:
      - series: 'mesh_leadership_shards_unopened{job="leadership", instance="a", worker="orders/web-1"}'
        values: '2x20'
      - series: 'mesh_leadership_ready{job="leadership", instance="a"}'
        values: '1x20'
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipShardsNotOpen"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipShardsNotOpen", alertstate="firing", job="leadership", severity="warning", worker="orders/web-1"}', value: 1}]

  - name: LeadershipShardsLackRoom
    interval: 15s
    input_series:
      - series: 'mesh_leadership_shards_without_room{job="leadership", instance="a"}'
        values: '3x20'
      - series: 'mesh_leadership_ready{job="leadership", instance="a"}'
        values: '1x20'
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipShardsLackRoom"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipShardsLackRoom", alertstate="firing", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipDrainStuck
    interval: 15s
    input_series:
      - series: 'mesh_leadership_handovers{job="leadership", instance="a", state="stuck"}'
        values: '3x50'
      - series: 'mesh_leadership_ready{job="leadership", instance="a"}'
        values: '1x50'
    promql_expr_test:
      - eval_time: 8m
        expr: ALERTS{alertname="LeadershipDrainStuck"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipDrainStuck", alertstate="firing", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipRequestsRefused
    interval: 15s
    input_series:
      - series: 'mesh_leadership_requests_refused_total{job="leadership", instance="a", api="grpc", reason="rate"}'
        values: '0+300x60'
    promql_expr_test:
      - eval_time: 9m
        expr: ALERTS{alertname="LeadershipRequestsRefused"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipRequestsRefused", alertstate="firing", api="grpc", job="leadership", reason="rate", severity="info"}', value: 1}]

  - name: LeadershipStreamsRefused
    interval: 15s
    input_series:
      - series: 'mesh_leadership_streams_refused_total{job="leadership", instance="a", api="sse"}'
        values: '0+3x60'
    promql_expr_test:
      - eval_time: 9m
        expr: ALERTS{alertname="LeadershipStreamsRefused"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipStreamsRefused", alertstate="firing", api="sse", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipLeadersNotShown
    interval: 15s
    input_series:
      - series: 'mesh_leadership_leader_series_omitted{job="leadership", instance="a"}'
        values: '7x60'
    promql_expr_test:
      - eval_time: 8m
        expr: ALERTS{alertname="LeadershipLeadersNotShown"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipLeadersNotShown", alertstate="firing", job="leadership", severity="info"}', value: 1}]

  - name: LeadershipLogLinesDropped
    interval: 15s
    input_series:
      - series: 'mesh_leadership_log_lines_dropped_total{job="leadership", instance="a"}'
        values: '0x5 4x30'
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipLogLinesDropped"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipLogLinesDropped", alertstate="firing", instance="a", job="leadership", severity="info"}', value: 1}]

  - name: LeadershipOpenFiles
    interval: 15s
    input_series:
      - series: 'process_open_fds{job="leadership", instance="a"}'
        values: '900x40'
      - series: 'process_max_fds{job="leadership", instance="a"}'
        values: '1000x40'
    promql_expr_test:
      - eval_time: 4m
        expr: ALERTS{alertname="LeadershipOpenFiles"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipOpenFiles", alertstate="firing", instance="a", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipStoreSilent
    interval: 15s
    input_series:
      - series: 'mesh_leadership_store_up{job="leadership", instance="a"}'
        values: '1x5 0x30'
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipStoreSilent"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipStoreSilent", alertstate="firing", instance="a", job="leadership", severity="critical"}', value: 1}]

  - name: LeadershipCertificateExpires
    interval: 15s
    input_series:
      - series: 'mesh_leadership_certificate_expiry_timestamp_seconds{job="leadership", instance="a"}'
        values: '432000x60'
    promql_expr_test:
      - eval_time: 9m
        expr: ALERTS{alertname="LeadershipCertificateExpires"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipCertificateExpires", alertstate="firing", instance="a", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipCAExpires
    interval: 15s
    input_series:
      - series: 'mesh_leadership_ca_expiry_timestamp_seconds{job="leadership", instance="a"}'
        values: '864000x60'
    promql_expr_test:
      - eval_time: 9m
        expr: ALERTS{alertname="LeadershipCAExpires"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipCAExpires", alertstate="firing", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipCAExpiresImminently
    interval: 15s
    input_series:
      - series: 'mesh_leadership_ca_expiry_timestamp_seconds{job="leadership", instance="a"}'
        values: '86400x60'
    promql_expr_test:
      - eval_time: 9m
        expr: ALERTS{alertname="LeadershipCAExpiresImminently"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipCAExpiresImminently", alertstate="firing", job="leadership", severity="critical"}', value: 1}]

  - name: LeadershipMemberCertificatesExpire
    interval: 15s
    input_series:
      - series: 'mesh_leadership_member_certificates_expiring{job="leadership", instance="a"}'
        values: '2x260'
    promql_expr_test:
      - eval_time: 62m
        expr: ALERTS{alertname="LeadershipMemberCertificatesExpire"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipMemberCertificatesExpire", alertstate="firing", job="leadership", severity="warning"}', value: 1}]

  - name: LeadershipCertificateReloadFails
    interval: 15s
    input_series:
      - series: 'mesh_leadership_certificate_reload_failing{job="leadership", instance="a"}'
        values: '1x60'
    promql_expr_test:
      - eval_time: 12m
        expr: ALERTS{alertname="LeadershipCertificateReloadFails"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipCertificateReloadFails", alertstate="firing", job="leadership", instance="a", severity="warning"}', value: 1}]

  - name: LeadershipConfigReloadFails
    interval: 15s
    input_series:
      - series: 'mesh_leadership_config_reload_failing{job="leadership", instance="a"}'
        values: '1x60'
    promql_expr_test:
      - eval_time: 12m
        expr: ALERTS{alertname="LeadershipConfigReloadFails"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipConfigReloadFails", alertstate="firing", job="leadership", instance="a", severity="warning"}', value: 1}]

  - name: LeadershipTrustOutdated
    interval: 15s
    input_series:
      - series: 'mesh_leadership_trust_problems{job="leadership", instance="a", kind="keys-old"}'
        values: '1x60'
    promql_expr_test:
      - eval_time: 7m
        expr: ALERTS{alertname="LeadershipTrustOutdated"}
        exp_samples: [{labels: 'ALERTS{alertname="LeadershipTrustOutdated", alertstate="firing", job="leadership", instance="a", kind="keys-old", severity="warning"}', value: 1}]

  - name: LeadershipAuditRetentionShort
    interval: 15s
    input_series:
      - series: 'mesh_leadership_audit_oldest_timestamp_seconds{job="leadership", instance="full"}'
        values: '0x80'
      - series: 'mesh_leadership_audit_first_sequence{job="leadership", instance="full"}'
        values: '500x80'
      - series: 'mesh_leadership_audit_size_bytes{job="leadership", instance="full"}'
        values: '95x80'
      - series: 'mesh_leadership_audit_limit_bytes{job="leadership", instance="full"}'
        values: '100x80'
      - series: 'mesh_leadership_audit_oldest_timestamp_seconds{job="leadership", instance="new"}'
        values: '0x80'
      - series: 'mesh_leadership_audit_first_sequence{job="leadership", instance="new"}'
        values: '1x80'
      - series: 'mesh_leadership_audit_size_bytes{job="leadership", instance="new"}'
        values: '95x80'
      - series: 'mesh_leadership_audit_limit_bytes{job="leadership", instance="new"}'
        values: '100x80'
      - series: 'mesh_leadership_audit_oldest_timestamp_seconds{job="leadership", instance="limited-by-age"}'
        values: '0x80'
      - series: 'mesh_leadership_audit_first_sequence{job="leadership", instance="limited-by-age"}'
        values: '500x80'
      - series: 'mesh_leadership_audit_size_bytes{job="leadership", instance="limited-by-age"}'
        values: '10x80'
      - series: 'mesh_leadership_audit_limit_bytes{job="leadership", instance="limited-by-age"}'
        values: '100x80'
      - series: 'mesh_leadership_audit_oldest_timestamp_seconds{job="leadership", instance="full-and-old"}'
        values: '-864000x80'
      - series: 'mesh_leadership_audit_first_sequence{job="leadership", instance="full-and-old"}'
        values: '500x80'
      - series: 'mesh_leadership_audit_size_bytes{job="leadership", instance="full-and-old"}'
        values: '95x80'
      - series: 'mesh_leadership_audit_limit_bytes{job="leadership", instance="full-and-old"}'
        values: '100x80'
    promql_expr_test:
      - eval_time: 18m
        expr: ALERTS{alertname="LeadershipAuditRetentionShort"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipAuditRetentionShort", alertstate="firing", instance="full", job="leadership", severity="warning"}', value: 1}

  - name: LeadershipAuditDiskFull
    interval: 15s
    input_series:
      - series: 'mesh_leadership_audit_dropped_for_space_total{job="leadership", instance="a"}'
        values: '0x5 900x30'
      - series: 'mesh_leadership_audit_dropped_for_space_total{job="leadership", instance="b"}'
        values: '0x35'
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipAuditDiskFull"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipAuditDiskFull", alertstate="firing", instance="a", job="leadership", severity="warning"}', value: 1}

  - name: LeadershipAuditDamaged
    interval: 15s
    input_series:
      - series: 'mesh_leadership_audit_damage_total{job="leadership", instance="running"}'
        values: '0x5 1x30'
      - series: 'process_start_time_seconds{job="leadership", instance="running"}'
        values: '-9000x35'
      - series: 'mesh_leadership_audit_damage_total{job="leadership", instance="started"}'
        values: '1x35'
      - series: 'process_start_time_seconds{job="leadership", instance="started"}'
        values: '0x35'
      - series: 'mesh_leadership_audit_damage_total{job="leadership", instance="long-ago"}'
        values: '1x35'
      - series: 'process_start_time_seconds{job="leadership", instance="long-ago"}'
        values: '-9000x35'
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipAuditDamaged"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipAuditDamaged", alertstate="firing", instance="running", job="leadership", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="LeadershipAuditDamaged", alertstate="firing", instance="started", job="leadership", severity="warning"}', value: 1}

  - name: LeadershipAuditGap
    interval: 15s
    input_series:
      - series: 'mesh_leadership_audit_missing_records{job="leadership", instance="a"}'
        values: '0x4 256x80'
      - series: 'mesh_leadership_audit_missing_records{job="leadership", instance="refilled"}'
        values: '0x4 256x8 0x70'
      - series: 'mesh_leadership_audit_missing_records{job="leadership", instance="old-gap"}'
        values: '256x85'
    promql_expr_test:
      - eval_time: 18m
        expr: ALERTS{alertname="LeadershipAuditGap"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipAuditGap", alertstate="firing", instance="a", job="leadership", severity="warning"}', value: 1}

  - name: a second outage starts a second alert
    interval: 15s
    input_series:
      - {series: 'mesh_leadership_ready{job="leadership", instance="a"}', values: '1x60'}
      - {series: 'mesh_leadership_set_unserved_seconds{job="leadership", instance="a", set="orders", state="failing"}', values: '0+15x60'}
      - {series: 'mesh_leadership_set_unserved_seconds{job="leadership", instance="a", set="carts", state="vacant"}', values: '0x20 15+15x40'}
    promql_expr_test:
      - eval_time: 4m
        expr: ALERTS{alertname="LeadershipShardsNotServed"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipShardsNotServed", alertstate="firing", job="leadership", set="orders", severity="critical"}', value: 1}
      - eval_time: 8m
        expr: ALERTS{alertname="LeadershipShardsNotServed"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipShardsNotServed", alertstate="firing", job="leadership", set="orders", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="LeadershipShardsNotServed", alertstate="firing", job="leadership", set="carts", severity="critical"}', value: 1}

  - name: an outage does not end because no node is ready
    interval: 15s
    input_series:
      - {series: 'mesh_leadership_ready{job="leadership", instance="a"}', values: '1x15 0x45'}
      - {series: 'mesh_leadership_set_unserved_seconds{job="leadership", instance="a", set="orders", state="vacant"}', values: '0+15x60'}
    promql_expr_test:
      - eval_time: 7m
        expr: ALERTS{alertname="LeadershipShardsNotServed"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipShardsNotServed", alertstate="firing", job="leadership", set="orders", severity="critical"}', value: 1}
      - eval_time: 11m
        expr: ALERTS{alertname="LeadershipShardsNotServed"}
        exp_samples: []

  - name: before protocol 10, each retry restarts a shard's clock
    interval: 15s
    input_series:
      - {series: 'mesh_leadership_ready{job="leadership", instance="a"}', values: '1x60'}
      - {series: 'mesh_leadership_protocol_version{job="leadership", instance="a"}', values: '9x60'}
      - {series: 'mesh_leadership_set_unserved_seconds{job="leadership", instance="a", set="orders", state="failing"}', values: '3x60'}
      - {series: 'mesh_leadership_set_unserved_shards{job="leadership", instance="a", set="orders", state="failing"}', values: '1x60'}
      - {series: 'mesh_leadership_scopes{job="leadership", instance="a", state="unled"}', values: '1x60'}
    promql_expr_test:
      - eval_time: 2m
        expr: ALERTS{alertname="LeadershipScopesUnled"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipScopesUnled", alertstate="firing", job="leadership", severity="critical"}', value: 1}
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipShardsNotServed"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipShardsNotServed", alertstate="firing", job="leadership", set="orders", severity="critical"}', value: 1}

  - name: a crash loop whose leaders report no failure
    interval: 15s
    input_series:
      - {series: 'mesh_leadership_ready{job="leadership", instance="a"}', values: '1x60'}
      - {series: 'mesh_leadership_protocol_version{job="leadership", instance="a"}', values: '10x60'}
      - {series: 'mesh_leadership_omitted_unserved_seconds{job="leadership", instance="a", state="vacant"}', values: '0x60'}
      - {series: 'mesh_leadership_scope_unserved_seconds{job="leadership", instance="a", scope="mail", state="vacant"}', values: '9x60'}
      - {series: 'mesh_leadership_scopes{job="leadership", instance="a", state="unled"}', values: '1x60'}
    promql_expr_test:
      - eval_time: 2m
        expr: ALERTS{alertname="LeadershipScopesUnled"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipScopesUnled", alertstate="firing", job="leadership", named="true", severity="critical"}', value: 1}
      - eval_time: 2m
        expr: ALERTS{alertname="LeadershipScopeNotServed"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipScopeNotServed", alertstate="firing", job="leadership", scope="mail", severity="critical"}', value: 1}

  - name: a deployment in which other shards wait at each scrape
    interval: 15s
    input_series:
      - {series: 'mesh_leadership_ready{job="leadership", instance="a"}', values: '1x60'}
      - {series: 'mesh_leadership_protocol_version{job="leadership", instance="a"}', values: '10x60'}
      - {series: 'mesh_leadership_set_unserved_seconds{job="leadership", instance="a", set="orders", state="loading"}', values: '55x60'}
      - {series: 'mesh_leadership_set_unserved_seconds{job="leadership", instance="a", set="orders", state="vacant"}', values: '20x60'}
      - {series: 'mesh_leadership_scopes{job="leadership", instance="a", state="unled"}', values: '9x60'}
      - {series: 'mesh_leadership_shards_without_room{job="leadership", instance="a"}', values: '9x60'}
      - {series: 'mesh_leadership_shards_unopened{job="leadership", instance="a", worker="w"}', values: '9x60'}
    promql_expr_test:
      - eval_time: 9m
        expr: ALERTS{alertstate="firing"}
        exp_samples: []

  - name: a long queue is only a warning
    interval: 15s
    input_series:
      - {series: 'mesh_leadership_ready{job="leadership", instance="a"}', values: '1x60'}
      - {series: 'mesh_leadership_protocol_version{job="leadership", instance="a"}', values: '10x60'}
      - {series: 'mesh_leadership_set_unserved_seconds{job="leadership", instance="a", set="orders", state="loading"}', values: '0+15x60'}
      - {series: 'mesh_leadership_set_unserved_seconds{job="leadership", instance="a", set="orders", state="vacant"}', values: '0x60'}
      - {series: 'mesh_leadership_scopes{job="leadership", instance="a", state="unled"}', values: '900x60'}
    promql_expr_test:
      - eval_time: 5m
        expr: ALERTS{alertname="LeadershipLoadingSlow"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipLoadingSlow", alertstate="firing", job="leadership", set="orders", severity="warning"}', value: 1}
      - eval_time: 5m
        expr: ALERTS{alertname="LeadershipScopesUnled"}
        exp_samples: []
      - eval_time: 5m
        expr: ALERTS{alertname="LeadershipShardsNotServed"}
        exp_samples: []

  - name: problems beyond the limit on series
    interval: 15s
    input_series:
      - {series: 'mesh_leadership_ready{job="leadership", instance="a"}', values: '1x60'}
      - {series: 'mesh_leadership_omitted_unserved_seconds{job="leadership", instance="a", state="vacant"}', values: '0+15x60'}
      - {series: 'mesh_leadership_omitted_job_problems{job="leadership", instance="a"}', values: '2x60'}
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipMoreNotServed"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipMoreNotServed", alertstate="firing", job="leadership", severity="critical"}', value: 1}
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipMoreJobProblems"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipMoreJobProblems", alertstate="firing", job="leadership", severity="warning"}', value: 1}

  - name: LeadershipVoterLost
    interval: 15s
    input_series:
      - {series: 'mesh_leadership_node_reachable{job="leadership", instance="a", peer="b", stage="voter"}', values: '0x60'}
      - {series: 'mesh_leadership_node_reachable{job="leadership", instance="a", peer="c", stage="learner"}', values: '0x60'}
    promql_expr_test:
      - eval_time: 3m
        expr: ALERTS{alertname="LeadershipVoterLost"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipVoterLost", alertstate="firing", job="leadership", peer="b", severity="warning"}', value: 1}

  - name: a caller that connects only briefly
    interval: 15s
    input_series:
      - {series: 'mesh_leadership_caller_certificates_expiring{job="leadership", instance="a"}', values: '1x7 0x150'}
    promql_expr_test:
      - eval_time: 25m
        expr: ALERTS{alertname="LeadershipCallerCertificatesExpire"}
        exp_samples:
          - {labels: 'ALERTS{alertname="LeadershipCallerCertificatesExpire", alertstate="firing", job="leadership", severity="warning"}', value: 1}
      - eval_time: 34m
        expr: ALERTS{alertname="LeadershipCallerCertificatesExpire"}
        exp_samples: []
