# The ledger stands for your database. There is only one, so orders fail while it moves to another machine. It leads nothing, and needs
# neither a witness nor a token.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: ledger}
spec:
  serviceName: ledger
  selector: {matchLabels: {app: ledger}}
  template:
    metadata: {labels: {app: ledger}}
    spec:
      serviceAccountName: ledger
      securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: ledger
          image: example.com/orders:1
          args: ["-ledger=:7400", ledger]
          workingDir: /data
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: marks, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: marks}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
