# Three active replicas of adapters/controller/example. See docs/operate/helm.md#the-example-controller.
apiVersion: v1
kind: ServiceAccount
metadata: {name: mirror}
---
# What the reconciler needs, and then what the election needs.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: mirror}
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [secrets], verbs: [get, list, watch, create, update]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: mirror}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: mirror}
subjects: [{kind: ServiceAccount, name: mirror}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: mirror}
spec:
  replicas: 3
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  minReadySeconds: 10
  selector: {matchLabels: {app: mirror}}
  template:
    metadata: {labels: {app: mirror}}
    spec:
      serviceAccountName: mirror
      # The witness must see the controller's process.
      shareProcessNamespace: true
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      initContainers:
        - name: witness
          restartPolicy: Always
          image: example.com/mirror:1
          command: [/omnirelay, witness]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: leadership, mountPath: /etc/omnirelay}, {name: witness, mountPath: /run/omnirelay}]
      containers:
        - name: controller
          image: example.com/mirror:1
          # Without -shards, one replica reconciles everything, and the others stand by.
          args: ["-leader-elect", "-shards=32", "-namespace=$(NAMESPACE)", "-probes=:8081"]
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: OMNIRELAY_PROCESS, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          readinessProbe: {httpGet: {path: /readyz, port: 8081}, periodSeconds: 2}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: leadership, mountPath: /etc/omnirelay}, {name: witness, mountPath: /run/omnirelay}]
      volumes:
        - {name: witness, emptyDir: {medium: Memory}}
        - name: leadership
          projected:
            sources:
              - configMap: {name: leadership}
              # The audience is the chart's clusterId.
              - serviceAccountToken: {path: token, audience: production}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: mirror}
spec: {maxUnavailable: 1, unhealthyPodEvictionPolicy: AlwaysAllow, selector: {matchLabels: {app: mirror}}}
