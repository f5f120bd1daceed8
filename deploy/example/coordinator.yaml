# One coordinator balances the shards, and the other stands by.
apiVersion: apps/v1
kind: Deployment
metadata: {name: coordinator}
spec:
  replicas: 2
  selector: {matchLabels: {app: coordinator}}
  template:
    metadata: {labels: {app: coordinator}}
    spec:
      serviceAccountName: coordinator
      shareProcessNamespace: true
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      initContainers:
        - name: witness
          restartPolicy: Always
          image: example.com/orders:1
          command: [/omnirelay, witness]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: leadership, mountPath: /etc/omnirelay}, {name: witness, mountPath: /run/omnirelay}]
      containers:
        - name: coordinator
          image: example.com/orders:1
          args: [coordinator]
          env:
            - {name: OMNIRELAY_PROCESS, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: leadership, mountPath: /etc/omnirelay}, {name: witness, mountPath: /run/omnirelay}]
      volumes:
        - {name: witness, emptyDir: {medium: Memory}}
        - name: leadership
          projected:
            sources:
              - configMap: {name: leadership}
              - serviceAccountToken: {path: token, audience: production}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: coordinator}
spec: {maxUnavailable: 1, unhealthyPodEvictionPolicy: AlwaysAllow, selector: {matchLabels: {app: coordinator}}}
