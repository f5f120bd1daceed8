workloads:
- {namespace: shop, serviceAccount: orders, scopes: ["shard/orders/*"], configMap: leadership}
- {namespace: shop, serviceAccount: coordinator, scopes: [{id: global-control, assigns: ["shard/orders/*"]}], configMap: leadership}
- {namespace: shop, serviceAccount: report, scopes: [orders/report], configMap: leadership}
