# The alerts with which release 0.8 reported outages, each with its recording rule written out. Drills compare the shipped
# rules with these. Do not update them.
groups:
  - name: released
    rules:
      - alert: LeadershipClusterDown
        expr: >-
          (sum by (job) (up{job=~"(leadership|leaderd).*"}) or 0 * max by (job) (last_over_time(up{job=~"(leadership|leaderd).*"}[1d]))) < 1
        for: 15s
        labels: {severity: critical, release: "0.8"}
      - alert: LeadershipNoRegistrar
        expr: >-
          (sum by (job) (mesh_leadership_registrar)) < 1
        for: 15s
        labels: {severity: critical, release: "0.8"}
      - alert: LeadershipScopesUnled
        expr: >-
          (max by (job) (mesh_leadership_scopes{state="unled"} and on (job, instance) mesh_leadership_ready == 1)) > 0
        for: 1m
        labels: {severity: critical, release: "0.8"}
      - alert: LeadershipShardsNotOpen
        expr: >-
          (max by (job, worker) (mesh_leadership_shards_unopened and on (job, instance) mesh_leadership_ready == 1)) > 0
        for: 1m
        labels: {severity: warning, release: "0.8"}
      - alert: LeadershipShardsLackRoom
        expr: >-
          (max by (job) (mesh_leadership_shards_without_room and on (job, instance) mesh_leadership_ready == 1)) > 0
        for: 1m
        labels: {severity: warning, release: "0.8"}
      - alert: LeadershipElectionWindowMissed
        expr: >-
          (max by (job) (increase(mesh_leadership_sla_breaches_total[10m]))) > 0
        labels: {severity: warning, release: "0.8"}
      - alert: LeadershipElectionsSlow
        expr: >-
          (histogram_quantile(0.99, sum by (job, le) (rate(mesh_leadership_election_duration_ms_bucket[5m])))) > 3000
        labels: {severity: warning, release: "0.8"}
      - alert: LeadershipJobMissed
        expr: >-
          (min by (job, scope) (
          (time() - (mesh_leadership_job_last_success_timestamp_seconds > 0 or mesh_leadership_job_last_run_timestamp_seconds))
          / (mesh_leadership_job_overdue_after_seconds or 1.5 * mesh_leadership_job_period_seconds)
          and on (job, instance) mesh_leadership_ready == 1)) > 1
        for: 1m
        labels: {severity: warning, release: "0.8"}
      - alert: LeadershipJobFailed
        expr: >-
          (max by (job, scope) (
          (mesh_leadership_job_last_run_result{result=~"failed|interrupted"} or 0 * mesh_leadership_job_last_run_result)
          and on (job, instance, scope) time() - mesh_leadership_job_last_run_timestamp_seconds < 86400
          and on (job, instance) mesh_leadership_ready == 1)) > 0
        for: 5m
        labels: {severity: warning, release: "0.8"}
      - alert: LeadershipNodeDown
        expr: >-
          (min by (job, instance) (up{job=~"(leadership|leaderd).*"})) < 1
        for: 30s
        labels: {severity: warning, release: "0.8"}
      - alert: LeadershipNodeNotReady
        expr: >-
          (avg by (job) (mesh_leadership_ready or 0 * up{job=~"(leadership|leaderd).*"})) < 1
        for: 1m
        labels: {severity: warning, release: "0.8"}
      - alert: LeadershipStoreSilent
        expr: >-
          (min by (job, instance) (mesh_leadership_store_up)) < 1
        for: 15s
        labels: {severity: critical, release: "0.8"}
