# An example configuration for one leaderd node of three. The values are examples, not a list of defaults:
# docs/reference/configuration.md gives every key's default and meaning. Check a file with `leaderd config check FILE`.
# Relative paths start at this file's directory.
mesh:
  leadership:
    nodeId: node-1         # required; one of the peers
    clusterId: mesh-demo   # required; the same on every node
    dataDir: data/node-1   # required

    # The node's own member, which campaigns for the scopes that nodes lead.
    enabled: true
    labels: {zone: a}
    weight: 1

    # Timing. `leaderd config explain FILE` shows the resulting failover times.
    leaseDuration: 2s
    renewalLeadTime: 1600ms
    evaluationInterval: 100ms
    maxElectionWindow: 5s
    electionBackoff: 200ms
    electionTimeout: 600ms
    heartbeatInterval: 100ms
    clockDrift: 1%
    formationMembers: 3
    formationWindow: 00:00:02
    rebalanceInterval: 1s
    snapshotEntries: 10000

    # To use an external store, change `store` and uncomment only that store's block.
    # Also remove electionTimeout and heartbeatInterval above, whose defaults depend on the store.
    registry:
      store: raft
      # etcd:
      #   endpoints: [https://10.0.0.1:2379]
      #   prefix: /leadership/mesh-demo/
      #   username: mesh
      #   passwordFile: etcd-password
      #   tls: {ca: etcd-ca.pem, cert: etcd.pem, key: etcd-key.pem}
      # postgres:
      #   url: postgres://mesh@10.0.0.1:5432/mesh?sslmode=verify-full
      #   passwordFile: pg-password
      #   schema: leadership
      # redis:
      #   address: 10.0.0.1:6379
      #   username: mesh
      #   passwordFile: redis-password
      #   db: 0
      #   prefix: /leadership/mesh-demo/
      #   tls: {ca: redis-ca.pem}
      # s3:
      #   endpoint: https://s3.eu-central-1.amazonaws.com
      #   region: eu-central-1
      #   bucket: mesh
      #   prefix: /leadership/mesh-demo/
      #   accessKey: mesh # or accessKeyFile, which is reloaded
      #   secretKeyFile: s3-secret

    # The oldest audit records are dropped at either limit. See docs/operate/audit.md.
    audit:
      maxSize: 384MiB
      maxAge: off

    listeners:             # the three addresses are required
      http: 127.0.0.1:7411
      grpc: 127.0.0.1:7412
      peer: 127.0.0.1:7413
      http3: true
    tls:                   # required
      cert: tls/node-1.pem
      key: tls/node-1-key.pem
      ca: tls/ca.pem
    # All nodes, the same on each. http and grpc are optional: they tell clients where else to go.
    peers:
      - {id: node-1, address: "127.0.0.1:7413"}
      - {id: node-2, address: "127.0.0.1:7423", http: "127.0.0.1:7421", grpc: "127.0.0.1:7422"}
      - {id: node-3, address: "127.0.0.1:7433"}
    join: false            # true on a node that you add with `omnirelay mesh nodes add`

    # Programs declare the scopes that they campaign for, so list only those that need settings.
    scopes:
      - id: global-control
        priority: 10
      - id: billing/invoices
        kind: custom
        labels: {team: billing}
        preferred: worker-2
        ledBy: members
        failover: lease
    # Sets of scopes named shard/<namespace>/<id>.
    shards:
      - {namespace: mesh.demo, from: "00", to: "63"}
      - {namespace: mesh.extra, ids: [red, green], ledBy: members}

    # Permissions beyond the role that each certificate names. See docs/operate/security.md.
    access:
      anonymousRead: false
      grants:
        - match: spiffe://mesh-demo/member/worker-*
          scopes: ["billing/*", {kind: shard, namespace: mesh.demo}]
          maxPriority: 10
        - match: "subject:CN=reports,O=Example"  # a certificate without a SPIFFE id
          roles: [mesh.read]
      # To accept JSON Web Tokens from an identity provider:
      # bearer:
      #   jwks: https://id.example/keys.json
      #   ca: id-ca.pem
      #   issuer: https://id.example
      #   audience: mesh-demo
    limits:
      connections: 16384
      connectionsPerAddress: 12288
      streamsPerCaller: 128
      requestsPerSecond: 200
      burst: 400
      memberFactor: 16
      memberRequestsPerSecond: 20000
      sessionsPerMember: 1024
      handshakeTimeout: 5s
      requestBytes: 65536
    tokens:
      # To sign leadership tokens, create a file with `omnirelay keys new`:
      # keys: token-keys.json
      lifetime: 1h
    control:
      open: []             # HTTP endpoints that need no credential, such as [metrics]
    streams:
      max: 4096
      writeTimeout: 5s
      heartbeat: 10s
    metrics:
      leaderSeries: 1000
    log:
      level: info
      format: auto

  # Optional membership and failure detection. See docs/operate/gossip.md.
  gossip:
    enabled: true
    listen: 127.0.0.1:7414       # required
    # advertise: 10.0.0.1:7414
    seeds: ["127.0.0.1:7414", "127.0.0.1:7424", "127.0.0.1:7434"]
    keyFile: gossip.keys         # create it with `omnirelay keys gossip new`
    plaintext: false
    interval: 100ms
    fanout: 3
    probeInterval: 1s
    probeTimeout: 500ms
    suspicion: 4
    watchPeriod: 100ms
    watchMisses: 3
    role: node
    region: eu-1
    meshVersion: 1.0.0
    labels: {zone: a}
    minMeshVersion: 1.0.0
    maxMeshVersion: "1"
