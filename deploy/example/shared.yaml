# The accounts' tokens for the API server are not mounted. The pods ask for tokens that only the nodes accept.
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: orders}, automountServiceAccountToken: false}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: coordinator}, automountServiceAccountToken: false}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: ledger}, automountServiceAccountToken: false}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: report}, automountServiceAccountToken: false}
  # Any worker takes an order, and forwards it to the owner of its shard.
  - {apiVersion: v1, kind: Service, metadata: {name: orders}, spec: {selector: {app: orders}, ports: [{port: 8080}]}}
  - {apiVersion: v1, kind: Service, metadata: {name: ledger}, spec: {selector: {app: ledger}, ports: [{port: 7400}]}}
