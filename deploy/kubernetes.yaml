# Three nodes with one volume each. Create the secret leaderd-tls first. See docs/operate/helm-certificates.md#without-helm.
apiVersion: v1
kind: Service
metadata: {name: leaderd, labels: {app: leaderd}}
spec:
  clusterIP: None
  # Nodes must reach each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {app: leaderd}
  # Every port serves TLS. Without appProtocol, Istio would take the names http and grpc for plain text.
  ports:
    - {name: http, port: 7411, appProtocol: tcp}
    - {name: grpc, port: 7412, appProtocol: tcp}
    - {name: peer, port: 7413, appProtocol: tcp}
---
# The list of nodes, and each pod's node id. If a pod loses its volume, give it a new node id here.
apiVersion: v1
kind: ConfigMap
metadata: {name: leaderd-nodes, labels: {app: leaderd}}
data:
  peers: |
    - {id: leaderd-0, address: "leaderd-0.leaderd:7413", http: "leaderd-0.leaderd:7411", grpc: "leaderd-0.leaderd:7412"}
    - {id: leaderd-1, address: "leaderd-1.leaderd:7413", http: "leaderd-1.leaderd:7411", grpc: "leaderd-1.leaderd:7412"}
    - {id: leaderd-2, address: "leaderd-2.leaderd:7413", http: "leaderd-2.leaderd:7411", grpc: "leaderd-2.leaderd:7412"}
  leaderd-0.yaml: "mesh: {leadership: {nodeId: leaderd-0}}"
  leaderd-1.yaml: "mesh: {leadership: {nodeId: leaderd-1}}"
  leaderd-2.yaml: "mesh: {leadership: {nodeId: leaderd-2}}"
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: leaderd, labels: {app: leaderd}}
spec:
  # Unlike maxUnavailable, this still counts the voters whose pods were removed with kubectl scale.
  minAvailable: 2
  selector: {matchLabels: {app: leaderd}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: leaderd, labels: {app: leaderd}}
spec:
  serviceName: leaderd
  replicas: 3
  podManagementPolicy: Parallel
  minReadySeconds: 10
  # A rolling update would stop a pod while another is down. After a change, run deploy/restart-pods.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector: {matchLabels: {app: leaderd}}
  template:
    metadata: {labels: {app: leaderd}}
    spec:
      # Gives the node time to hand over its scopes before it exits.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: leaderd}}}}
      containers:
        - name: leaderd
          image: leaderd
          args: [serve, --config, /etc/leaderd/nodes/$(POD).yaml]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: LEADERD_MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: MESH_LEADERSHIP__CLUSTERID, value: production}
            - {name: MESH_LEADERSHIP__DATADIR, value: /var/lib/leaderd/data}
            - {name: MESH_LEADERSHIP__LISTENERS, value: '{http: "0.0.0.0:7411", grpc: "0.0.0.0:7412", peer: "0.0.0.0:7413"}'}
            - {name: MESH_LEADERSHIP__TLS, value: '{ca: /etc/leaderd/tls/ca.pem, cert: /etc/leaderd/tls/$(POD).pem, key: /etc/leaderd/tls/$(POD)-key.pem}'}
            - {name: MESH_LEADERSHIP__PEERS, valueFrom: {configMapKeyRef: {name: leaderd-nodes, key: peers}}}
            - {name: MESH_LEADERSHIP__ACCESS__GRANTS, value: '[{match: "spiffe://production/member/billing", scopes: ["billing/*"]}]'}
          ports: [{name: http, containerPort: 7411}, {name: grpc, containerPort: 7412}, {name: peer, containerPort: 7413}]
          startupProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, periodSeconds: 2, failureThreshold: 60}
          livenessProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, timeoutSeconds: 5, failureThreshold: 6}
          # Members may cache the pod's old address for 30 s. Evictions ignore minReadySeconds, so only this delay keeps the next pod running.
          readinessProbe: {httpGet: {path: /readyz, port: http, scheme: HTTPS}, initialDelaySeconds: 35, periodSeconds: 5}
          resources: {requests: {cpu: 500m, memory: 512Mi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/leaderd}
            - {name: nodes, mountPath: /etc/leaderd/nodes}
            - {name: tls, mountPath: /etc/leaderd/tls}
      volumes:
        - {name: nodes, configMap: {name: leaderd-nodes}}
        - {name: tls, secret: {secretName: leaderd-tls, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
# For clients that know only one address, such as Kubernetes' electors.
apiVersion: v1
kind: Service
metadata: {name: leaderd-ready, labels: {app: leaderd-ready}}
spec:
  selector: {app: leaderd}
  ports: [{name: http, port: 7411, appProtocol: tcp}]
