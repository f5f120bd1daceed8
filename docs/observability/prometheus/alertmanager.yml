# Sends at most two pages for the outages that begin within 30 s, however many sets and scopes they affect. A later outage notifies again.
# Add your integrations to the two receivers, or merge the route and the inhibit rules into your own configuration.
templates: [alertmanager.tmpl]

route:
  receiver: tickets
  group_by: [job]
  # The alerts of one outage can be one evaluation apart, so keep this above Prometheus's evaluation_interval.
  group_wait: 30s
  # An alert that joins a group waits this long. With the default of 5m, a short outage could end before it is sent.
  group_interval: 30s
  routes:
    # An outage of the registry has a group of its own, so it pages even during another outage.
    - receiver: pager
      matchers: ['alertname =~ "Leadership(ClusterDown|NoRegistrar|StoreSilent)"']
    # All sets and scopes of a cluster share one group.
    - receiver: pager
      matchers: ['alertname =~ "Leadership.*NotServed"']
    - receiver: pager
      matchers: ['severity = critical']
      group_by: [job, alertname, code]

# Use the template as the title or summary of an integration, as in
#   pagerduty_configs: [{routing_key: KEY, description: '{{ template "leadership.title" . }}'}]
# Set send_resolved: false in an integration that does not merge a group's notifications, such as a webhook. Prometheus keeps
# sending resolved alerts for 15 minutes, and each different selection of them would notify again.
receivers:
  - name: pager
  - name: tickets

inhibit_rules:
  # While the registry is down, the warnings about its nodes add nothing.
  - source_matchers: ['alertname =~ "Leadership(ClusterDown|NoRegistrar|StoreSilent)"']
    target_matchers: ['alertname =~ "Leadership(NodeDown|NodeNotReady|VoterLost)"']
    equal: [job]
  # Neither do the warnings about the leaders of an outage that pages.
  - source_matchers: ['alertname =~ "Leadership.*NotServed"']
    target_matchers: ['code = leaders-failing']
    equal: [job, subject]
  - source_matchers: ['alertname =~ "Leadership.*NotServed"']
    target_matchers: ['alertname = LeadershipElectionWindowMissed']
    equal: [job]
