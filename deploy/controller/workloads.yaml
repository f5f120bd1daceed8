workloads:
  - {namespace: mirror, serviceAccount: mirror, scopes: [controller/mirror/mirror, "shard/mirror.mirror/*"], configMap: leadership}
