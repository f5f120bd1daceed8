# Sends one page for one outage, and another page for the outage of another set or scope.
# Add your integrations to the two receivers, or merge the route and the inhibit rules into your own configuration.
route:
  receiver: tickets
  group_by: [job, set, scope]
  # The alerts of one outage can be one evaluation apart, so keep this above Prometheus's evaluation_interval.
  group_wait: 30s
  # An alert that joins a group waits this long. With the default of 5m, a short outage could end before it is sent.
  group_interval: 30s
  routes:
    # Another alert pages for this outage. Inhibition is not enough, because a restarted Alertmanager may hear of the total first.
    - receiver: tickets
      matchers: ['alertname = LeadershipScopesUnled', 'named = true']
    # An outage of the registry has a group of its own, so it pages even during another outage.
    - receiver: pager
      matchers: ['alertname =~ "Leadership(ClusterDown|NoRegistrar|StoreSilent)"']
    - receiver: pager
      matchers: ['severity = critical']
      group_by: [job, alertname, set, scope]

receivers:
  - name: pager
  - name: tickets

inhibit_rules:
  # While the registry is down, the warnings about its nodes add nothing.
  - source_matchers: ['alertname =~ "Leadership(ClusterDown|NoRegistrar|StoreSilent)"']
    target_matchers: ['alertname =~ "Leadership(NodeDown|NodeNotReady|VoterLost|KeepalivesUnanswered|RenewalsSlow)"']
    equal: [job]
  # These alerts count what the others name. They still get through from nodes before 0.9, which name nothing.
  - source_matchers: ['alertname =~ "Leadership(Shards|Scope|More)NotServed"']
    target_matchers: ['alertname =~ "Leadership(ScopesUnled|ShardsNotOpen|ShardsLackRoom|ElectionWindowMissed|ElectionsSlow)"']
    equal: [job]
  - source_matchers: ['alertname = LeadershipLoadingSlow']
    target_matchers: ['alertname = LeadershipShardsNotOpen']
    equal: [job]
  - source_matchers: ['alertname = LeadershipShardsNotServed']
    target_matchers: ['alertname = LeadershipLoadingSlow']
    equal: [job, set]
