apiVersion: apps/v1
kind: Deployment
metadata: {name: orders}
spec:
  replicas: 4
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  minReadySeconds: 105
  selector: {matchLabels: {app: orders}}
  template:
    metadata: {labels: {app: orders}}
    spec:
      serviceAccountName: orders
      terminationGracePeriodSeconds: 30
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
        - name: worker
          image: example.com/orders:1
          args: ["-listen=[$(POD_IP)]:8080", "-ledger=ledger:7400", "worker"]
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: OMNIRELAY_PROCESS, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          readinessProbe: {httpGet: {path: /readyz, port: 8080}, periodSeconds: 2, failureThreshold: 1}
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
metadata: {name: orders}
spec: {maxUnavailable: 1, unhealthyPodEvictionPolicy: AlwaysAllow, selector: {matchLabels: {app: orders}}}
