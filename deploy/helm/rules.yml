# The alerts of a cluster, or of a registry in direct mode.
#
# The nodes judge, and export their troubles as mesh_leadership_trouble. Most of these rules only relay that metric. An alert
# ends with its cause, or at most as much later as its annotation ends_after says. The rules work with scrape intervals up to 1m.
groups:
  - name: leadership
    rules:
      # Every node reports the troubles of the registry, so the instance is dropped.
      - record: leadership:trouble:max
        expr: max by (job, code, severity, subject) (mesh_leadership_trouble)
      # When a ready node last reported each outage or split brain. The series without a code says when a ready node last reported at all.
      - record: leadership:outage_reported:timestamp
        expr: >-
          max by (job, code, severity, subject) (
          0 * mesh_leadership_trouble{code=~"|shards-not-served|scope-not-served|split-brain"} + time()
          and on (job, instance) mesh_leadership_ready == 1)
      # The outages of that last report. An outage does not end because no node is ready, so they stay for up to an hour.
      - record: leadership:outage:last
        expr: >-
          (label_replace(last_over_time(leadership:trouble:max{code="shards-not-served", severity!="info"}[1h]), "set", "$1", "subject", "(.*)")
          or label_replace(last_over_time(leadership:trouble:max{code="scope-not-served", severity!="info"}[1h]), "scope", "$1", "subject", "(.*)")
          or last_over_time(leadership:trouble:max{code="split-brain", severity="critical"}[1h]))
          and ignoring (set, scope) last_over_time(leadership:outage_reported:timestamp{severity!="info"}[1h])
          == on (job) group_left last_over_time(leadership:outage_reported:timestamp{code=""}[1h])

      # What no node can know.

      # Service discovery removes the targets of deleted pods, so a cluster without targets counts as down for a day.
      # If the nodes return unready, the outage goes on, so the alert lasts until LeadershipNoRegistrar has taken over.
      - alert: LeadershipClusterDown
        expr: >-
          (sum by (job) (up{job=~"(leadership|leaderd).*"}) or 0 * max by (job) (last_over_time(up{job=~"(leadership|leaderd).*"}[1d]))) < 1
          or max by (job) (mesh_leadership_ready) < 1 and on (job) mesh_leadership_registrar
          and on (job) ALERTS{code="cluster-down", alertstate="firing"} unless on (job) ALERTS{code="no-registrar", alertstate="firing"}
        for: 15s
        labels: {severity: critical, code: cluster-down}
        annotations:
          summary: "Prometheus cannot scrape any node of {{ $labels.job }}"
          description: "All nodes are down, or Prometheus's certificate or network is broken."
          runbook: docs/runbooks/troubles.md#cluster-down
      # A ready node proves that there is a registrar, even one that is not scraped. Followers notice its loss a moment late, so
      # the 15 s begin when it disappears, and one look at a ready node does not restart them. Direct mode has no registrar, and
      # does not export that metric.
      - record: leadership:registrars:sum
        expr: sum by (job) (mesh_leadership_registrar)
      - record: leadership:ready:max
        expr: max by (job) (mesh_leadership_ready)
      - alert: LeadershipNoRegistrar
        expr: >-
          leadership:ready:max < 1 and leadership:registrars:sum
          or leadership:registrars:sum < 1 and (leadership:registrars:sum offset 5s > 0
          or leadership:ready:max offset 5s < 1 unless on (job) ALERTS{code="no-registrar", alertstate="firing"})
        for: 15s
        labels: {severity: critical, code: no-registrar}
        annotations:
          summary: "No node of {{ $labels.job }} is ready"
          description: "Usually no majority is reachable. Leases expire and nobody is elected."
          runbook: docs/runbooks/troubles.md#no-registrar
      - alert: LeadershipNodeDown
        expr: min by (job, instance) (up{job=~"(leadership|leaderd).*"}) < 1
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          description: "The node is down, or its address or Prometheus's client certificate is wrong."
          runbook: docs/runbooks/alerts.md#leadershipnodedown
      - alert: LeadershipNoVerdict
        expr: max by (job, instance) (mesh_leadership_ready unless on (job, instance) mesh_leadership_trouble)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} exports no troubles, so most alerts cannot fire for it"
          description: "Check that no relabelling drops mesh_leadership_trouble. If it runs a release before 1.0, upgrade it."
          runbook: docs/runbooks/alerts.md#leadershipnoverdict
      # If omnirelay status -o prometheus cannot read the registry, its cron job leaves the old file, which still looks healthy.
      - alert: LeadershipExportStale
        expr: time() - max by (job, instance, file) (node_textfile_mtime_seconds{file=~"(.*/)?leadership[^/]*[.]prom"}) > 150
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has stopped updating {{ $labels.file }}"
          description: "Its cron job cannot read the registry, or does not run. Run omnirelay status there to see the error."
          runbook: docs/runbooks/alerts.md#leadershipexportstale

      # What the nodes report. A series without a subject counts the subjects beyond the limits on series.

      # The counter keeps a sign that only one node has seen, if that node restarts.
      - alert: LeadershipSplitBrain
        expr: >-
          leadership:trouble:max{code="split-brain"} or leadership:outage:last{code="split-brain"} or on (job, subject)
          label_replace(max by (job, reason) (increase(mesh_leadership_split_brain_total[10m])) > 0, "subject", "$1", "reason", "(.*)")
        labels: {severity: critical, code: split-brain, reason: "{{ $labels.subject }}"}
        annotations:
          summary: "Two members may have led one scope of {{ $labels.job }} ({{ $labels.subject }})"
          description: "Run omnirelay status to see the member and the scope."
          ends_after: 12m
          runbook: docs/runbooks/troubles.md#split-brain
      - alert: LeadershipStoreSilent
        expr: max by (job, instance, code, subject) (mesh_leadership_trouble{code="store-unavailable"})
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "The external store does not answer {{ $labels.instance }}, or refuses its writes"
          description: "No lease is renewed and nobody is elected without the store. Run omnirelay status to see its error."
          runbook: docs/runbooks/troubles.md#store-unavailable
      - alert: LeadershipShardsNotServed
        expr: leadership:outage:last{code="shards-not-served", severity="critical"}
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.subject }}Shards of {{ . }} are not served ({{ $value }}){{ else }}More sets are not served ({{ $value }}){{ end }}"
          description: "No worker can take them, or they do not open. Run omnirelay status to see which shards, and why."
          ends_after: 1m
          runbook: docs/runbooks/troubles.md#shards-not-served
      - alert: LeadershipScopeNotServed
        expr: leadership:outage:last{code="scope-not-served", severity="critical"}
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.subject }}{{ . }} is not served{{ else }}More scopes are not served ({{ $value }}){{ end }}"
          description: "There is no eligible candidate, or the leaders keep failing. Run omnirelay status to see which."
          ends_after: 1m
          runbook: docs/runbooks/troubles.md#scope-not-served
      - alert: LeadershipLoadingSlow
        expr: leadership:outage:last{severity="warning"} unless on (job, code, subject) leadership:outage:last{severity="critical"}
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.subject `A scope without a series of its own` }} has been loading or queued for over 70 s"
          description: "No attempt has failed, but calls wait or fail meanwhile. Run omnirelay status to see the shards and their workers."
          runbook: "docs/runbooks/troubles.md#{{ $labels.code }}"
      - alert: LeadershipElectionWindowMissed
        expr: leadership:trouble:max{code="failover-slow"}
        labels: {severity: warning}
        annotations:
          summary: "A failed leader in {{ $labels.job }} was not replaced within its election window"
          description: "Run omnirelay status to see the scope."
          ends_after: 10m
          runbook: docs/runbooks/troubles.md#failover-slow
      - alert: LeadershipJobMissed
        expr: label_replace(leadership:trouble:max{code=~"job-overdue|job-problems"}, "scope", "$1", "subject", "(.*)")
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.subject }}The job {{ . }} is overdue{{ else }}Jobs have more problems ({{ $value }}){{ end }}"
          description: "No host started the job, or its runs fail or do not end."
          runbook: "docs/runbooks/troubles.md#{{ $labels.code }}"
      - alert: LeadershipJobFailed
        expr: leadership:trouble:max{code="job-failed"}
        for: 2m
        labels: {severity: warning, scope: "{{ $labels.subject }}"}
        annotations:
          summary: "The last run of the job {{ $labels.subject }} did not succeed"
          description: "It failed or was interrupted, and no run has succeeded since."
          runbook: docs/runbooks/troubles.md#job-failed
      # The other nodes report a lost voter, so this needs no target for it.
      - alert: LeadershipVoterLost
        expr: leadership:trouble:max{code="node-lost", severity="warning"}
        for: 1m
        labels: {severity: warning, peer: "{{ $labels.subject }}"}
        annotations:
          summary: "The registrar cannot reach the voter {{ $labels.subject }}"
          description: "The cluster tolerates one failure less. Start the node, or replace it if its disk is lost."
          runbook: docs/runbooks/troubles.md#node-lost
      # A rolling restart takes longer than a minute, but none of its nodes does. Only Prometheus can see nodes that fail in turn.
      - record: leadership:nodes_ready:min
        expr: min by (job) (mesh_leadership_ready or 0 * up{job=~"(leadership|leaderd).*"})
      - alert: LeadershipNodeNotReady
        expr: >-
          leadership:trouble:max{code="node-not-ready"}
          or on (job) max_over_time(leadership:nodes_ready:min[4m]) + leadership:nodes_ready:min offset 4m == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.subject }}{{ . }} is not ready{{ else }}{{ $labels.job }} has lacked some node for five minutes{{ end }}"
          description: "Its copy of the registry may be stale. Run omnirelay status to see the reason."
          runbook: docs/runbooks/troubles.md#node-not-ready
      # Jobs and tools connect only briefly.
      - alert: LeadershipCallerCertificatesExpire
        expr: max_over_time(leadership:trouble:max{code="caller-certificate-expires"}[30m])
        labels: {severity: warning}
        annotations:
          summary: "A {{ or $labels.subject `caller` }} of {{ $labels.job }} uses a certificate that expires soon"
          description: "It is refused once the certificate expires. omnirelay status and the nodes' logs name it."
          ends_after: 30m
          runbook: docs/runbooks/troubles.md#caller-certificate-expires
      # All other codes, including those of later releases. The alert has the trouble's severity, and ends with the trouble.
      # A warning that becomes critical goes on until the critical alert has fired.
      - alert: LeadershipTrouble
        expr: >-
          (leadership:trouble:max{severity=~"warning|critical"} or
          max_over_time(leadership:trouble:max{severity="warning"}[3m]) and ignoring (severity) leadership:trouble:max{severity="critical"})
          and ignoring (severity) leadership:trouble:max{severity=~"warning|critical",
          code!~"no-registrar|split-brain|store-unavailable|shards-not-served|scope-not-served|failover-slow",
          code!~"job-overdue|job-problems|job-failed|node-lost|node-not-ready|caller-certificate-expires"}
        for: 2m
        annotations:
          summary: "{{ or $labels.subject $labels.job }}: {{ $labels.code }}"
          description: "Run omnirelay status to see the details, and what to do."
          runbook: "docs/runbooks/troubles.md#{{ $labels.code }}"
