# Recording rules and alerts. Every alert compares a recorded series with a threshold,
# so you can graph the value that triggered it. An alert ends with its cause, or at most as much later as its
# annotation ends_after says. alertmanager.yml turns the alerts of one outage into one page.
#
# The rules work with scrape intervals up to 1m, Prometheus's default. At that interval a rate over [1m] is empty,
# so each falls back to the last two samples (irate) of the series that are still scraped.
groups:
  - name: leadership-recorded
    rules:
      - record: leadership:nodes_ready:share
        expr: avg by (job) (mesh_leadership_ready or 0 * up{job=~"(leadership|leaderd).*"})
      - record: leadership:node_ready:max
        expr: max by (job, instance) (mesh_leadership_ready or 0 * up{job=~"(leadership|leaderd).*"})
      # The nodes that have not been ready for a whole minute. A rolling restart takes longer, but none of its nodes does.
      # Nodes that fail in turn count once the cluster has lacked some node for five minutes.
      - record: leadership:nodes_not_ready:for1m
        expr: >-
          (count by (job) (leadership:node_ready:max == 0)
          and max_over_time(leadership:nodes_ready:share[5m]) < 1 and leadership:nodes_ready:share offset 5m < 1)
          or sum by (job) (
          max_over_time(leadership:node_ready:max[1m]) + leadership:node_ready:max + leadership:node_ready:max offset 1m == bool 0
          or 0 * leadership:node_ready:max)
      # The registrar reports on every voter, so this needs no target for the lost one.
      - record: leadership:voter_reachable:max
        expr: max by (job, peer) (mesh_leadership_node_reachable{stage="voter"})
      - record: leadership:nodes_up:min
        expr: min by (job, instance) (up{job=~"(leadership|leaderd).*"})
      # Service discovery removes the targets of deleted pods, so a cluster without targets counts as down for a day.
      - record: leadership:nodes_up:sum
        expr: sum by (job) (up{job=~"(leadership|leaderd).*"}) or 0 * max by (job) (last_over_time(up{job=~"(leadership|leaderd).*"}[1d]))
      - record: leadership:registrars:sum
        expr: sum by (job) (mesh_leadership_registrar)
      # Nodes that are not ready may be stale, so they are left out.
      - record: leadership:scopes_unled:max
        expr: max by (job) (mesh_leadership_scopes{state="unled"} and on (job, instance) mesh_leadership_ready == 1)
      - record: leadership:shards_unopened:max
        expr: max by (job, worker) (mesh_leadership_shards_unopened and on (job, instance) mesh_leadership_ready == 1)
      - record: leadership:shards_without_room:max
        expr: max by (job) (mesh_leadership_shards_without_room and on (job, instance) mesh_leadership_ready == 1)
      # How long each set and each other scope has not been served. The series with neither label is for those beyond the limits.
      # An outage does not end because no node is ready, so the last values then stay for five minutes.
      - record: leadership:unserved_seconds:max
        expr: >-
          max by (job, set, scope, state) (
          (mesh_leadership_set_unserved_seconds or mesh_leadership_scope_unserved_seconds or mesh_leadership_omitted_unserved_seconds)
          and on (job, instance) mesh_leadership_ready == 1)
          or (leadership:unserved_seconds:max and on (job) max_over_time(mesh_leadership_ready[5m]) == 1
          unless on (job) mesh_leadership_ready == 1)
      # Before protocol 10, a retry restarts a shard's clock. A set that was failing for two minutes therefore counts as 120 s.
      - record: leadership:shards_failing:max
        expr: max by (job, set) (mesh_leadership_set_unserved_shards{state="failing"} and on (job, instance) mesh_leadership_ready == 1)
      # An outage of over a minute goes on while the next worker loads, so that it does not page again if that load fails.
      - record: leadership:set_outage_seconds:max
        expr: >-
          max by (job, set) (leadership:unserved_seconds:max{set!="", state!="loading"}
          or leadership:unserved_seconds:max{set!=""} and on (job, set) leadership:set_outage_seconds:max > 60
          or 120 * (min_over_time(leadership:shards_failing:max[2m]) * leadership:shards_failing:max offset 2m > bool 0))
      - record: leadership:omitted_outage_seconds:max
        expr: >-
          max by (job) (leadership:unserved_seconds:max{set="", scope="", state!="loading"}
          or leadership:unserved_seconds:max{set="", scope=""} and on (job) leadership:omitted_outage_seconds:max > 60)
      # A leader that reports no failure restarts its scope's clock. A minute of unserved samples therefore counts as 61 s.
      - record: leadership:scope_unserved_seconds:max
        expr: >-
          max by (job, scope) (leadership:unserved_seconds:max{scope!="", state!="loading"}
          or leadership:unserved_seconds:max{scope!=""} and on (job, scope) leadership:scope_unserved_seconds:max > 60)
      - record: leadership:scope_outage_seconds:max
        expr: >-
          (clamp_min(leadership:scope_unserved_seconds:max > 0, 61) and leadership:scope_unserved_seconds:max offset 1m
          and count_over_time(leadership:scope_unserved_seconds:max[1m])
          == on (job) group_left count_over_time(leadership:omitted_outage_seconds:max[1m]))
          or leadership:scope_unserved_seconds:max
      - record: leadership:loading_seconds:max
        expr: max by (job, set, scope) (leadership:unserved_seconds:max{state="loading"})
      # In a deployment, some shard may be waiting at every scrape, although none waits for long. The three "for1m" counts
      # below leave that out. That needs the clocks of protocol 10.
      - record: leadership:longest_wait_seconds:max
        expr: max by (job) (leadership:unserved_seconds:max) and on (job) mesh_leadership_protocol_version >= 10
      - record: leadership:longest_outage_seconds:max
        expr: max by (job) (leadership:unserved_seconds:max{state!="loading"}) and on (job) mesh_leadership_protocol_version >= 10
      - record: leadership:scopes_unled:for1m
        expr: >-
          (leadership:scopes_unled:max and min_over_time(leadership:scopes_unled:max[1m]) > 0
          and leadership:scopes_unled:max offset 1m > 0
          unless on (job) (leadership:longest_outage_seconds:max < 60 unless on (job) leadership:scope_outage_seconds:max > 60))
          or 0 * leadership:scopes_unled:max
      # From protocol 10, a NotServed alert names each of these outages. The label lets Alertmanager page only for that alert.
      - record: leadership:scopes_unled_labelled:for1m
        expr: >-
          label_replace(leadership:scopes_unled:for1m and on (job) mesh_leadership_protocol_version >= 10, "named", "true", "", "")
          or on (job) leadership:scopes_unled:for1m
      - record: leadership:shards_unopened:for1m
        expr: >-
          (leadership:shards_unopened:max and min_over_time(leadership:shards_unopened:max[1m]) > 0
          and leadership:shards_unopened:max offset 1m > 0
          unless on (job) leadership:longest_wait_seconds:max < 60)
          or 0 * leadership:shards_unopened:max
      - record: leadership:shards_without_room:for1m
        expr: >-
          (leadership:shards_without_room:max and min_over_time(leadership:shards_without_room:max[1m]) > 0
          and leadership:shards_without_room:max offset 1m > 0
          unless on (job) leadership:longest_outage_seconds:max < 60)
          or 0 * leadership:shards_without_room:max
      - record: leadership:scopes_stuck:max
        expr: max by (job) (mesh_leadership_handovers{state="stuck"} and on (job, instance) mesh_leadership_ready == 1)
      # Every node counts every transition and incident, so take the maximum, not the sum.
      - record: leadership:elections:rate1m
        expr: >-
          max by (job) (sum by (job, instance) (
          rate(mesh_leadership_transitions_total{transition="elected"}[1m])
          or irate(mesh_leadership_transitions_total{transition="elected"}[3m])
          and mesh_leadership_transitions_total{transition="elected"}))
      - record: leadership:expiries:rate1m
        expr: >-
          max by (job) (sum by (job, instance) (
          rate(mesh_leadership_transitions_total{transition="expired"}[1m])
          or irate(mesh_leadership_transitions_total{transition="expired"}[3m])
          and mesh_leadership_transitions_total{transition="expired"}))
      # A rollback is reported as soon as the nodes start, often before the first scrape, so a recent start counts from 0.
      - record: leadership:split_brain:increase10m
        expr: >-
          max by (job, reason) (
          (mesh_leadership_split_brain_total > 0 and on (job, instance) time() - process_start_time_seconds < 600)
          or increase(mesh_leadership_split_brain_total[10m]))
      - record: leadership:sla_breaches:increase10m
        expr: max by (job) (increase(mesh_leadership_sla_breaches_total[10m]))
      # A failover follows a leader's failure. Nodes before 0.9 cannot tell it from a first election or an orderly restart.
      - record: leadership:failover_breaches:increase10m
        expr: >-
          max by (job) (increase(mesh_leadership_failover_breaches_total[10m]) or increase(mesh_leadership_sla_breaches_total[10m]))
      - record: leadership:failover_duration_ms:p99_5m
        expr: >-
          histogram_quantile(0.99, sum by (job, le) (
          rate(mesh_leadership_failover_duration_ms_bucket[5m]) or rate(mesh_leadership_election_duration_ms_bucket[5m])))
      - record: leadership:registrar_terms:increase10m
        expr: sum by (job) (increase(mesh_leadership_registrar_terms_total[10m]))
      # The changes of the registrar that no operator asked for.
      - record: leadership:registrar_changes:increase10m
        expr: >-
          clamp_min(leadership:registrar_terms:increase10m
          - max by (job) (increase(mesh_leadership_records_total{kind="registrar_moved"}[10m])), 0)
          or leadership:registrar_terms:increase10m
      - record: leadership:election_duration_ms:p99_5m
        expr: histogram_quantile(0.99, sum by (job, le) (rate(mesh_leadership_election_duration_ms_bucket[5m])))
      - record: leadership:persist_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(mesh_leadership_persist_duration_seconds_bucket[5m])))
      - record: leadership:keepalives_acknowledged:share1m
        expr: >-
          (rate(mesh_leadership_keepalives_total{outcome="acknowledged"}[1m])
          or irate(mesh_leadership_keepalives_total{outcome="acknowledged"}[3m])
          and mesh_leadership_keepalives_total{outcome="acknowledged"})
          / on (job, instance)
          (rate(mesh_leadership_keepalives_total{outcome="sent"}[1m])
          or irate(mesh_leadership_keepalives_total{outcome="sent"}[3m]))
      - record: leadership:renewals_late:share1m
        expr: >-
          sum by (job, instance) (
          rate(mesh_leadership_renewals_total{outcome!="timely"}[1m])
          or irate(mesh_leadership_renewals_total{outcome!="timely"}[3m])
          and mesh_leadership_renewals_total{outcome!="timely"})
          / clamp_min(sum by (job, instance) (
          rate(mesh_leadership_renewals_total[1m])
          or irate(mesh_leadership_renewals_total[3m])
          and mesh_leadership_renewals_total), 0.001)
      - record: leadership:entries_behind:max
        expr: >-
          max by (job) (mesh_leadership_committed_index) - on (job) group_right
          mesh_leadership_applied_index
      - record: leadership:members_suspected:max
        expr: max by (job) (sum by (job, instance) (mesh_gossip_members{status=~"suspect|dead"}))
      - record: leadership:requests_refused:rate1m
        expr: >-
          sum by (job, api, reason) (
          rate(mesh_leadership_requests_refused_total[1m])
          or irate(mesh_leadership_requests_refused_total[3m]) and mesh_leadership_requests_refused_total)
      - record: leadership:streams_refused:rate1m
        expr: >-
          sum by (job, api) (
          rate(mesh_leadership_streams_refused_total[1m])
          or irate(mesh_leadership_streams_refused_total[3m]) and mesh_leadership_streams_refused_total)
      - record: leadership:leaders_not_shown:max
        expr: max by (job) (mesh_leadership_leader_series_omitted)
      - record: leadership:log_lines_dropped:increase10m
        expr: sum by (job, instance) (increase(mesh_leadership_log_lines_dropped_total[10m]))
      - record: leadership:open_files:share
        expr: process_open_fds{job=~"(leadership|leaderd).*"} / process_max_fds
      - record: leadership:store_up:min
        expr: min by (job, instance) (mesh_leadership_store_up)
      - record: leadership:certificate_days:min
        expr: min by (job, instance) (mesh_leadership_certificate_expiry_timestamp_seconds - time()) / 86400
      - record: leadership:ca_days:min
        expr: min by (job) (mesh_leadership_ca_expiry_timestamp_seconds - time()) / 86400
      - record: leadership:member_certificates_expiring:sum
        expr: sum by (job) (mesh_leadership_member_certificates_expiring)
      # Jobs and tools connect only briefly.
      - record: leadership:caller_certificates_expiring:max30m
        expr: max by (job) (max_over_time(mesh_leadership_caller_certificates_expiring[30m]))
      - record: leadership:certificate_reload_failing:max
        expr: max by (job, instance) (mesh_leadership_certificate_reload_failing)
      - record: leadership:config_reload_failing:max
        expr: max by (job, instance) (mesh_leadership_config_reload_failing)
      # Refused reloads have an alert of their own.
      - record: leadership:trust_problems:max
        expr: max by (job, instance, kind) (mesh_leadership_trust_problems{kind!="reload-refused"})
      # The time since a periodic job last succeeded, in periods. Until its first success, its last start counts.
      - record: leadership:job_periods_since_success:min
        expr: >-
          min by (job, scope) (
          (time() - (mesh_leadership_job_last_success_timestamp_seconds > 0 or mesh_leadership_job_last_run_timestamp_seconds))
          / mesh_leadership_job_period_seconds and on (job, instance) mesh_leadership_ready == 1)
      # The same time, as a share of what the job allows: its --overdue-after, or else one and a half periods.
      - record: leadership:job_lateness:min
        expr: >-
          min by (job, scope) (
          (time() - (mesh_leadership_job_last_success_timestamp_seconds > 0 or mesh_leadership_job_last_run_timestamp_seconds))
          / (mesh_leadership_job_overdue_after_seconds or 1.5 * mesh_leadership_job_period_seconds)
          and on (job, instance) mesh_leadership_ready == 1)
      # 1 if the last run of a job did not succeed. A job that nobody has started for a day is left out.
      - record: leadership:job_failed:max
        expr: >-
          max by (job, scope) (
          (mesh_leadership_job_last_run_result{result=~"failed|interrupted"} or 0 * mesh_leadership_job_last_run_result)
          and on (job, instance, scope) time() - mesh_leadership_job_last_run_timestamp_seconds < 86400
          and on (job, instance) mesh_leadership_ready == 1)
      - record: leadership:omitted_job_problems:max
        expr: max by (job) (mesh_leadership_omitted_job_problems and on (job, instance) mesh_leadership_ready == 1)
      # A gap that nobody can refill stays until retention drops it, so count only those of the last day.
      - record: leadership:audit_missing:new1d
        expr: mesh_leadership_audit_missing_records - min_over_time(mesh_leadership_audit_missing_records[1d])
      # Damage and a full disk are often found at startup, before the first scrape, so a recent start counts from 0.
      - record: leadership:audit_damage:increase1h
        expr: >-
          (mesh_leadership_audit_damage_total > 0 and on (job, instance) time() - process_start_time_seconds < 3600)
          or increase(mesh_leadership_audit_damage_total[1h])
      - record: leadership:audit_dropped_for_space:increase1h
        expr: >-
          (mesh_leadership_audit_dropped_for_space_total > 0 and on (job, instance) time() - process_start_time_seconds < 3600)
          or increase(mesh_leadership_audit_dropped_for_space_total[1h])
      # The age of the oldest record. It counts as at least a week until the size limit drops records.
      - record: leadership:audit_retention_days:min
        expr: >-
          ((time() - mesh_leadership_audit_oldest_timestamp_seconds) / 86400
          and mesh_leadership_audit_first_sequence > 1
          and mesh_leadership_audit_size_bytes > 0.8 * mesh_leadership_audit_limit_bytes)
          or clamp_min((time() - mesh_leadership_audit_oldest_timestamp_seconds) / 86400, 7)

  - name: leadership-alerts
    rules:
      - alert: LeadershipSplitBrain
        expr: leadership:split_brain:increase10m > 0
        labels: {severity: critical}
        annotations:
          summary: "Two members may have led one scope ({{ $labels.reason }})"
          description: "The log line \"split brain\" names the member, and usually the scope. Search the logs of all nodes."
          ends_after: 10m
          runbook: docs/runbooks/split-brain.md
      - alert: LeadershipClusterDown
        expr: leadership:nodes_up:sum < 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape any node of {{ $labels.job }}"
          description: "All nodes are down, or Prometheus's certificate or network is broken. No other alert can report on the cluster."
          runbook: docs/runbooks/alerts.md#leadershipclusterdown
      - alert: LeadershipNoRegistrar
        expr: leadership:registrars:sum < 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no registrar"
          description: "No node leads the log, usually because no majority is reachable. Leases expire and nobody is elected."
          runbook: docs/runbooks/alerts.md#leadershipnoregistrar
      - alert: LeadershipShardsNotServed
        expr: leadership:set_outage_seconds:max > 60
        labels: {severity: critical}
        annotations:
          summary: "Shards of {{ $labels.set }} have not been served for {{ $value | humanizeDuration }}"
          description: "No worker can take them, or they fail to open. Run omnirelay status to see which shards, and why."
          ends_after: 1m
          runbook: docs/runbooks/alerts.md#leadershipshardsnotserved
      - alert: LeadershipScopeNotServed
        expr: leadership:scope_outage_seconds:max > 60
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.scope }} is not served"
          description: "It has no eligible candidate, or its leaders keep failing. Run omnirelay status to see which, and omnirelay mesh leaders explain --scope {{ $labels.scope }} for its last leader."
          ends_after: 1m
          runbook: docs/runbooks/alerts.md#leadershipscopenotserved
      - alert: LeadershipMoreNotServed
        expr: leadership:omitted_outage_seconds:max > 60
        labels: {severity: critical}
        annotations:
          summary: "Scopes without a series of their own have not been served for {{ $value | humanizeDuration }}"
          description: "The outage exceeds 100 sets, or metrics.leaderSeries other scopes. Run omnirelay mesh leaders status to see which scopes, and why."
          ends_after: 1m
          runbook: docs/runbooks/alerts.md#leadershipmorenotserved
      - alert: LeadershipLoadingSlow
        expr: leadership:loading_seconds:max > 70
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.set $labels.scope `A scope without a series of its own` }} has been loading or queued for {{ $value | humanizeDuration }}"
          description: "No attempt has failed, but calls wait or fail meanwhile. Run omnirelay status to see the shards and their workers."
          runbook: docs/runbooks/alerts.md#leadershiploadingslow
      - alert: LeadershipScopesUnled
        expr: leadership:scopes_unled_labelled:for1m > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} scopes have no leader"
          description: "They have no eligible candidate. Run omnirelay mesh leaders status to see which scopes, and why."
          runbook: docs/runbooks/alerts.md#leadershipscopesunled
      - alert: LeadershipShardsNotOpen
        expr: leadership:shards_unopened:for1m > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.worker }} leads {{ $value }} shards that it has not opened"
          description: "Calls for them wait or fail. Run omnirelay status to see which shards, and read the worker's log."
          runbook: docs/runbooks/alerts.md#leadershipshardsnotopen
      - alert: LeadershipShardsLackRoom
        expr: leadership:shards_without_room:for1m > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} shards have no leader because their workers are at capacity"
          description: "Start more workers, or restart them with a higher capacity."
          runbook: docs/runbooks/alerts.md#leadershipshardslackroom
      - alert: LeadershipElectionWindowMissed
        expr: leadership:failover_breaches:increase10m > 0
        labels: {severity: warning}
        annotations:
          summary: "A scope had no leader for longer than maxElectionWindow"
          description: "Search a node's log for maxElectionWindow to find the scope."
          ends_after: 10m
          runbook: docs/runbooks/alerts.md#leadershipelectionwindowmissed
      - alert: LeadershipJobMissed
        expr: leadership:job_lateness:min > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The job {{ $labels.scope }} is overdue"
          description: "No host started the job, or its runs fail or do not end."
          runbook: docs/runbooks/alerts.md#leadershipjobmissed
      - alert: LeadershipJobFailed
        expr: leadership:job_failed:max > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last run of the job {{ $labels.scope }} did not succeed"
          description: "It failed or was interrupted, and no other host has run it since."
          runbook: docs/runbooks/alerts.md#leadershipjobfailed
      - alert: LeadershipMoreJobProblems
        expr: leadership:omitted_job_problems:max > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} jobs without a series of their own have failed, hang or are overdue"
          description: "More jobs have problems than metrics.leaderSeries allows series. Run omnirelay jobs list to see them."
          runbook: docs/runbooks/alerts.md#leadershipmorejobproblems
      - alert: LeadershipVoterLost
        expr: leadership:voter_reachable:max < 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The registrar cannot reach the voter {{ $labels.peer }}"
          description: "The cluster tolerates one failure less. Start the node, or replace it if its disk is lost."
          runbook: docs/runbooks/alerts.md#leadershipvoterlost
      - alert: LeadershipNodeDown
        expr: leadership:nodes_up:min < 1
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          description: "The node is down, or its address or Prometheus's client certificate is wrong."
          runbook: docs/runbooks/alerts.md#leadershipnodedown
      - alert: LeadershipNodeNotReady
        expr: leadership:nodes_not_ready:for1m > 0
        labels: {severity: warning}
        annotations:
          summary: "A node is not ready"
          description: "Its copy of the registry may be stale. Its /readyz endpoint gives the reason."
          runbook: docs/runbooks/alerts.md#leadershipnodenotready
      - alert: LeadershipRegistrarChanges
        expr: leadership:registrar_changes:increase10m > 5
        labels: {severity: warning}
        annotations:
          summary: "The registrar changed {{ $value }} times in ten minutes"
          description: "Frequent changes delay failover. Check disk latency, CPU load and the network between nodes."
          ends_after: 10m
          runbook: docs/runbooks/alerts.md#leadershipregistrarchanges
      - alert: LeadershipChurn
        expr: leadership:expiries:rate1m > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} leaderships expire per second"
          description: "Leaders keep missing their keepalives. They are short of CPU, or their TTL is too short for the network."
          ends_after: 1m
          runbook: docs/runbooks/alerts.md#leadershipchurn
      - alert: LeadershipElectionsSlow
        expr: leadership:failover_duration_ms:p99_5m > 3000
        labels: {severity: warning}
        annotations:
          summary: "The p99 election duration is {{ $value }} ms"
          description: "Replacing a failed leader takes one TTL, 2 s by default, unless a witness reports its exit. Longer waits mean registrar changes, slow disks or missing candidates."
          ends_after: 5m
          runbook: docs/runbooks/alerts.md#leadershipelectionsslow
      - alert: LeadershipDiskSlow
        expr: leadership:persist_seconds:p99_5m > 0.1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The p99 disk write latency of {{ $labels.instance }} is {{ $value }} s"
          description: "Every commit waits for a majority of disks, and must take far less than the session TTL."
          ends_after: 5m
          runbook: docs/runbooks/alerts.md#leadershipdiskslow
      - alert: LeadershipRenewalsSlow
        expr: leadership:renewals_late:share1m > 0.05
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the renewals on {{ $labels.instance }} are late"
          description: "Healthy leaders may soon lose their leases. omnirelay status names the busiest caller; see docs/runbooks/overload.md."
          ends_after: 1m
          runbook: docs/runbooks/alerts.md#leadershiprenewalsslow
      - alert: LeadershipKeepalivesUnanswered
        expr: leadership:keepalives_acknowledged:share1m < 0.8
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value | humanizePercentage }} of the keepalives of {{ $labels.instance }} are acknowledged"
          description: "The node cannot reach the registrar, or the registrar has no majority."
          ends_after: 1m
          runbook: docs/runbooks/alerts.md#leadershipkeepalivesunanswered
      - alert: LeadershipNodeBehind
        expr: leadership:entries_behind:max > 10000
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} log entries behind"
          description: "The node is catching up or has halted. Check its log."
          runbook: docs/runbooks/alerts.md#leadershipnodebehind
      - alert: LeadershipMembersSuspected
        expr: leadership:members_suspected:max > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Gossip reports {{ $value }} members as suspect or dead"
          description: "Dead members are not elected. Members keep their lease scopes while their leases are valid."
          runbook: docs/runbooks/alerts.md#leadershipmemberssuspected
      - alert: LeadershipDrainStuck
        expr: leadership:scopes_stuck:max > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} scopes of a drained member have no other candidate"
          description: "The drain waits until another eligible member campaigns for them."
          runbook: docs/runbooks/alerts.md#leadershipdrainstuck
      - alert: LeadershipRequestsRefused
        expr: leadership:requests_refused:rate1m > 10
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} requests per second are refused ({{ $labels.api }}, {{ $labels.reason }})"
          description: "A caller lacks permission or exceeds its rate limit."
          ends_after: 1m
          runbook: docs/runbooks/alerts.md#leadershiprequestsrefused
      - alert: LeadershipStreamsRefused
        expr: leadership:streams_refused:rate1m > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Event streams are refused ({{ $labels.api }})"
          description: "The node has reached streams.max or limits.streamsPerCaller."
          ends_after: 1m
          runbook: docs/runbooks/alerts.md#leadershipstreamsrefused
      - alert: LeadershipLeadersNotShown
        expr: leadership:leaders_not_shown:max > 0
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} leaders are missing from the metrics"
          description: "Raise metrics.leaderSeries to include them."
          runbook: docs/runbooks/alerts.md#leadershipleadersnotshown
      - alert: LeadershipLogLinesDropped
        expr: leadership:log_lines_dropped:increase10m > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} dropped {{ $value }} log lines"
          description: "The node's log output was blocked. The audit trail still has every transition."
          ends_after: 10m
          runbook: docs/runbooks/alerts.md#leadershiploglinesdropped
      - alert: LeadershipOpenFiles
        expr: leadership:open_files:share > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"
          description: "At the limit, the node cannot accept connections."
          runbook: docs/runbooks/alerts.md#leadershipopenfiles
      - alert: LeadershipStoreSilent
        expr: leadership:store_up:min < 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "The external store does not answer {{ $labels.instance }}, or refuses its writes"
          description: "No lease is renewed and nobody is elected without the store. The node's log gives the reason."
          runbook: docs/runbooks/alerts.md#leadershipstoresilent
      - alert: LeadershipCertificateExpires
        expr: leadership:certificate_days:min < 7
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | printf \"%.1f\" }} days"
          description: "After that, nobody can connect to the node."
          runbook: docs/runbooks/alerts.md#leadershipcertificateexpires
      - alert: LeadershipCAExpires
        expr: leadership:ca_days:min < 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A CA certificate of the cluster expires in {{ $value | printf \"%.1f\" }} days"
          description: "After that, every certificate that it issued is refused."
          runbook: docs/runbooks/alerts.md#leadershipcaexpires
      - alert: LeadershipCAExpiresImminently
        expr: leadership:ca_days:min < 2
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A CA certificate of the cluster expires in {{ $value | printf \"%.1f\" }} days"
          description: "After that, the nodes cannot connect to each other and the cluster stops."
          runbook: docs/runbooks/alerts.md#leadershipcaexpiresimminently
      - alert: LeadershipMemberCertificatesExpire
        expr: leadership:member_certificates_expiring:sum > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificates of {{ $value }} members expire soon"
          description: "A member with an expired certificate loses its scopes. The nodes' logs name the members."
          runbook: docs/runbooks/alerts.md#leadershipmembercertificatesexpire
      - alert: LeadershipCallerCertificatesExpire
        expr: leadership:caller_certificates_expiring:max30m > 0
        labels: {severity: warning}
        annotations:
          summary: "A member or client uses a certificate that expires soon"
          description: "It is refused once the certificate expires. omnirelay status and the nodes' logs name it."
          ends_after: 30m
          runbook: docs/runbooks/alerts.md#leadershipcallercertificatesexpire
      - alert: LeadershipCertificateReloadFails
        expr: leadership:certificate_reload_failing:max > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its new certificate files"
          description: "The previous certificate stays active, but the node would not start again. Its log gives the reason."
          runbook: docs/runbooks/alerts.md#leadershipcertificatereloadfails
      - alert: LeadershipConfigReloadFails
        expr: leadership:config_reload_failing:max > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refused its new configuration"
          description: "The previous settings and grants stay active, and the node may not start again. Its log gives the reason."
          runbook: docs/runbooks/alerts.md#leadershipconfigreloadfails
      - alert: LeadershipTrustOutdated
        expr: leadership:trust_problems:max > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not enforce what its files say: {{ $labels.kind }}"
          description: "The node may accept revoked credentials, or refuse valid ones. omnirelay status gives the cause."
          runbook: docs/runbooks/alerts.md#leadershiptrustoutdated
      - alert: LeadershipAuditRetentionShort
        expr: leadership:audit_retention_days:min < 7
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The audit trail of {{ $labels.instance }} covers only {{ $value | printf \"%.1f\" }} days"
          description: "The trail has reached its size limit, so older records are dropped."
          runbook: docs/runbooks/alerts.md#leadershipauditretentionshort
      - alert: LeadershipAuditDiskFull
        expr: leadership:audit_dropped_for_space:increase1h > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops audit records for lack of disk space"
          description: "The node stops if the disk fills up after the audit trail has given up its space."
          ends_after: 1h
          runbook: docs/runbooks/alerts.md#leadershipauditdiskfull
      - alert: LeadershipAuditDamaged
        expr: leadership:audit_damage:increase1h > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found damage in its audit file"
          description: "The node repairs the file by itself, but its disk may be failing."
          ends_after: 1h
          runbook: docs/runbooks/alerts.md#leadershipauditdamaged
      - alert: LeadershipAuditGap
        expr: leadership:audit_missing:new1d > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The audit trail of {{ $labels.instance }} lacks {{ $value }} records"
          description: "No reachable node has the records to refill the gap."
          runbook: docs/runbooks/alerts.md#leadershipauditgap
