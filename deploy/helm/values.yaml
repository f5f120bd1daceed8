# The image built from deploy/Containerfile. Required.
image: ""
imagePullSecrets: []

# The cluster's name, as passed to omnirelay init.
clusterId: production
# The number of nodes. On a running cluster, change it only while you add or remove a node.
replicas: 3
# Member ids. Each may lead the scopes ID/*.
members: []

# Further settings under mesh.leadership, for all nodes; see docs/reference/configuration.md. They override the chart's own, and a
# change restarts the pods one at a time.
settings: {}
# Settings for single pods, by pod name. A change applies when that pod restarts.
pods: {}
# Secrets to mount at /etc/leaderd/secrets/NAME, such as the password of an external store.
secrets: []

# Without cert-manager: the secret that holds ca.pem, and POD.pem and POD-key.pem for every pod. Default: RELEASE-tls.
tlsSecret: ""

# To have cert-manager issue and renew the certificates of nodes and members, set one of these.
certManager:
  # A TLS secret that holds a CA. The chart creates an Issuer for it.
  caSecret: ""
  # An existing issuer, such as {kind: ClusterIssuer, name: company-ca}. It must fill in ca.crt and allow URI names.
  issuerRef: {}

# Adds a sidecar that reports a crash of leaderd, so that the scopes that the node itself leads move at once; see
# docs/build/witness.md. It needs Kubernetes 1.29.
witness: false

storage: {size: 1Gi, className: ""}
resources: {requests: {cpu: 100m, memory: 128Mi}}
nodeSelector: {}
tolerations: []
