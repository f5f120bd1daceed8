workloads:
  - {namespace: mirror, serviceAccount: mirror, scopes: [controller/mirror, "shard/mirror/*"], configMap: leadership}
