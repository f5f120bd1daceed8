# Install with -f deploy/helm/recommended.yaml. docs/operate/helm.md has the recipes for upgrades, scaling and restores.
#
# A value that is null here is off by default. Once it is on, an upgrade that leaves it out is refused, because Helm forgets the earlier
# values when it gets --set or --values. To turn such a value off, set it to false, "", [] or {}.

# The image from make image. Required.
image: ""
imagePullSecrets: []

# The cluster's name, which is part of every certificate.
clusterId: production
# The number of nodes. On a running cluster, change it only while you add or remove a node. It restarts the other pods only with an
# external store.
replicas: 3
# Never schedules two nodes on one machine, so it needs a machine for each. Otherwise the pods only prefer separate machines.
spread: null
# Member ids. Each may lead the scopes ID/*. A change restarts no pod.
members: null
# The name of a sharded service. It adds two members: NAME-coordinator may lead global-control and assign the shards shard/NAME/*, and
# NAME-worker may lead those shards. A change restarts no pod.
sharded: null
# Who leads the scope global-control: members or nodes. Default: members in a new release, and an upgrade changes nothing. A change
# restarts the pods one at a time.
globalControl: ""

# Lets pods authenticate with their service accounts; see docs/operate/mesh.md. Turning it on or off restarts the pods.
serviceAccountTokens:
  # Each node takes the issuer from its own service account's token.
  issuerFromToken: false
  # Or the issuer that `kubectl get --raw /.well-known/openid-configuration` prints. It takes precedence.
  issuer: ""
  # Where the nodes fetch the public keys, with their own service account's token.
  apiServer: https://kubernetes.default.svc
# Service accounts that may lead, such as {namespace: shop, serviceAccount: billing, scopes: ["billing/*"]}. Each is the member
# NAMESPACE.ACCOUNT. With configMap: NAME, a job writes the cluster file and the CA's certificate to that config map in the entry's
# namespace, which must exist. A change restarts no pod.
workloads: null
# Set this if the pods get Istio's or Linkerd's sidecar. It turns off HTTP/3, which would bypass the sidecar, and marks the ports as
# opaque for Linkerd.
serviceMesh: false

# Further settings under mesh.leadership, for all nodes; see docs/reference/configuration.md. They override the chart's own, and a
# change restarts the pods one at a time. A change under access, or to a reloadable limit, restarts no pod. Put text such as "00" or "yes" in
# quotes, because Helm would read it as a number or a boolean. To remove all of them in an upgrade, set this to false.
settings: null
# Settings for single pods, by pod name. A change restarts no pod, so most settings apply only when you restart that pod.
pods: {}
# Refuses settings and grants that a node would refuse. Turn it off if the image is newer than the chart, or if env completes them.
checkSettings: true
# Secrets to mount at /etc/leaderd/secrets/NAME, such as the password of an external store.
secrets: []
# The environment of leaderd, in the format of a container's env and envFrom.
env: []
envFrom: []
# Annotations of the pods. Change one to restart the pods one at a time.
podAnnotations: {}
# Merged over the pod template, for labels, affinity, spread constraints, a priority class, security contexts and any other field.
# Containers, volumes, ports and env are merged by name, mounts by path, and spread constraints by topologyKey. Other lists replace
# the chart's, and null removes a field.
podTemplate: {}
# Runs the pods as user 65532, with that fsGroup. Turn it off where the platform assigns both, as OpenShift does.
fixedUser: true

# A ServiceMonitor for the Prometheus Operator. It uses the secret RELEASE-monitor, which the job or cert-manager creates. A change
# restarts no pod.
serviceMonitor:
  enabled: null
  # The labels by which your Prometheus selects monitors.
  labels: {}
  # The alerts need at most 1m.
  interval: 15s
# A PrometheusRule with the alerts. They cover all clusters, so enable it in one release only.
prometheusRule:
  enabled: null
  # The labels by which your Prometheus selects rules. Default: serviceMonitor.labels.
  labels: {}

serviceAccount:
  # Whether the chart creates the service account.
  create: false
  # Default: RELEASE if the chart creates the account, and otherwise the namespace's default account.
  name: ""
  # Annotations of the created account, such as eks.amazonaws.com/role-arn for the S3 store.
  annotations: {}

# With OnDelete, no change restarts a pod; run deploy/restart-pods afterwards. Use it with tools that only render the chart, such as
# Argo CD, because the chart then cannot check that all pods are ready.
updateStrategy: RollingUpdate
# serve runs the nodes. stopped runs no pods. maintenance runs the pods without nodes, for commands such as leaderd restore.
mode: serve

# A job creates a CA, and issues and renews the certificates of the nodes, the members and Prometheus. kubectl exec in a node's pod then
# grants administration.
certificates:
  enabled: null
  # In minutes, hours or days; at least 6m. The job renews a certificate when half of it has passed.
  lifetime: 30d
# The pods of that job and of helm test.
job:
  # Merged over {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 256Mi}}.
  resources: {}
  # Like the nodes' podTemplate. The container's name is omnirelay.
  podTemplate: {}

# The nodes back the cluster up to a bucket or a shared volume; see docs/operate/backup.md. A change restarts the pods one at a time.
backup:
  enabled: null
  # A bucket, with the fields of the setting backup.s3, such as {endpoint: "https://s3.example.com", bucket: backups}.
  s3: {}
  # The secret with the bucket's credentials, in the entries access-key and secret-key. It is mounted at /etc/leaderd/backup.
  secret: ""
  # Or an existing PersistentVolumeClaim that all pods can write at once (ReadWriteMany). No pod starts while it cannot be mounted.
  claim: ""
  # The settings backup.interval and backup.keep. Default: those of a node.
  interval: null
  keep: null
  # Added to each node's memory request and limit. A backup runs in the node's container, and Kubernetes kills the whole container
  # if it exceeds its limit.
  memory: 512Mi

# For certificates that you issue yourself: the secret that holds ca.pem, and POD.pem and POD-key.pem for every pod.
# Default: RELEASE-tls.
tlsSecret: ""

# To have cert-manager issue and renew the certificates of nodes and members, set one of these fields:
#   caSecret: a TLS secret that holds a CA. The chart creates an Issuer for it.
#   issuerRef: an existing issuer, such as {kind: ClusterIssuer, name: company-ca}. It must fill in ca.crt and allow URI names.
# To stop using cert-manager in an upgrade, set this to false.
certManager: null

# Adds a sidecar that reports a crash of leaderd, so that the scopes that the node itself leads move at once; see
# docs/build/failover.md. The chart refuses it before Kubernetes 1.29.
witness: null

storage: {size: 1Gi, className: ""}
# Enough to recover with 100 workers and 4,096 shards, and to hold full job histories; see Capacity in docs/operate/deploy.md.
resources: {requests: {cpu: 500m, memory: 512Mi}}
nodeSelector: {}
tolerations: []
