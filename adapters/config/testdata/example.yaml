# Settings of one leaderd. Every key but those marked "required" has the default
# shown here. Each can be overridden by the environment, in any case:
# MESH_LEADERSHIP__LEASEDURATION=3s, MESH_LEADERSHIP__TLS__CERT=/etc/…, and lists
# in one line: MESH_LEADERSHIP__SCOPES='[global-control, {id: a/b}]'.
# Durations are Go durations (1500ms, 2s) or hh:mm:ss[.fff]. `leaderd config check
# FILE` reports every problem at once. Relative paths start at this file's folder.
mesh:
  leadership:
    # This node's own member stands for the scopes below. false: a replica only.
    enabled: true
    # required. This node, one of the peers; also the member id in tokens.
    nodeId: node-1
    # required. The same on every node; a data directory of another is refused.
    clusterId: mesh-demo
    # required. Holds this node's log.
    dataDir: data/node-1
    # What selectors and people see of this node's member.
    labels: {zone: a}
    # The node's share of the scopes, 1 to 1000.
    weight: 1

    # The TTL of the member's session. A dead leader is replaced after it.
    leaseDuration: 2s
    # A keepalive must have been sent this long before the lease ends. When left
    # out: 4/5 of leaseDuration.
    renewalLeadTime: 1600ms
    # The longest a check may lag behind its deadline. When left out: 1/20 of
    # leaseDuration.
    evaluationInterval: 100ms
    # The longest a scope may stay unled and a call may wait for a leader.
    maxElectionWindow: 5s
    # The pause before a lost session is reopened, at least 1ms.
    electionBackoff: 200ms
    # The longest silence of the registrar until another node takes over: half of it while network
    # and disks are steady. With an external store 1s, and one to two of these.
    electionTimeout: 600ms
    # Less than a third of electionTimeout. 200ms with an external store.
    heartbeatInterval: 100ms
    # The bound on every clock's rate error: 0.1% to 10%.
    clockDrift: 1%

    # The first elections wait for this many members, so that the first process up
    # does not end with everything. When left out: one for each peer.
    formationMembers: 3
    # ... but not longer than this.
    formationWindow: 00:00:02
    # The pause between two rounds of moves that even out the load, or off.
    rebalanceInterval: 1s
    # Log entries kept before a snapshot is taken.
    snapshotEntries: 10000

    # Where the registry is kept, the same on every node: raft, the nodes' own log, or
    # one of the servers below. Only the block of the chosen one may be written.
    registry:
      store: raft
      # etcd:
      #   endpoints: [https://10.0.0.1:2379]  # http or https
      #   prefix: /leadership/mesh-demo/      # when left out: /leadership/<clusterId>/
      #   username: mesh
      #   passwordFile: etcd-password         # its first line
      #   tls: {ca: etcd-ca.pem, cert: etcd.pem, key: etcd-key.pem}
      # postgres:
      #   url: postgres://mesh@10.0.0.1:5432/mesh?sslmode=verify-full  # no password in it
      #   passwordFile: pg-password
      #   schema: leadership
      # redis:                                # a single server
      #   address: 10.0.0.1:6379
      #   username: mesh
      #   passwordFile: redis-password
      #   db: 0
      #   prefix: /leadership/mesh-demo/
      #   tls: {ca: redis-ca.pem}             # turns TLS on
      # s3:                                   # object storage: Amazon's, or another that writes on conditions
      #   endpoint: https://s3.eu-central-1.amazonaws.com
      #   region: eu-central-1
      #   bucket: mesh                        # must exist
      #   prefix: /leadership/mesh-demo/
      #   accessKey: mesh                     # left out with the secret: the environment, ~/.aws or the machine's role
      #   secretKeyFile: s3-secret

    # required. host:port each.
    listeners:
      http: 127.0.0.1:7411
      grpc: 127.0.0.1:7412
      peer: 127.0.0.1:7413
      http3: true          # http and grpc on UDP too, at the same port
    # required. PEM files.
    tls:
      cert: tls/node-1.pem
      key: tls/node-1-key.pem
      ca: tls/ca.pem
    # All replicas, this one among them, the same on every node. When left out:
    # this node alone. A registry begins once all of them have reached each other. http
    # and grpc, optional, are where callers reach its listeners: a node that cannot answer
    # names them.
    peers:
      - {id: node-1, address: "127.0.0.1:7413"}
      - {id: node-2, address: "127.0.0.1:7423", http: "127.0.0.1:7421", grpc: "127.0.0.1:7422"}
      - {id: node-3, address: "127.0.0.1:7433"}
    # A node that is added to a cluster which runs already: it waits to be let in
    # (omnirelay mesh nodes add). Its peers are itself and at least one of the others.
    join: false

    # Scopes this node declares: ids, or mappings. Programs that stand for a scope declare
    # it themselves, so only what has settings of its own needs to be here.
    scopes:
      - id: global-control
        priority: 10         # of this node's member; higher is preferred
      - id: billing/invoices
        kind: custom
        labels: {team: billing}
        preferred: worker-2  # the member elected whenever it stands
        ledBy: members       # nodes only declare it; when left out: nodes lead global-control and shards, members the rest
        failover: lease      # or fast: only the fence keeps a replaced holder out
    # Families of scopes shard/<namespace>/<id>: from and to, or ids.
    shards:
      - {namespace: mesh.demo, from: "00", to: "63"}
      - {namespace: mesh.extra, ids: [red, green], ledBy: members}

    # Who may call, beyond the roles that certificates name: spiffe://CLUSTER/client/ROLE
    # (read, operate, admin), spiffe://CLUSTER/member/NAME (acts as the member NAME).
    access:
      anonymousRead: false   # true: whoever shows no credential at all may read
      # What certificates are good for besides. All matching entries count.
      grants:
        # What a member may stand for it may declare, too.
        - match: spiffe://mesh-demo/member/worker-*
          scopes: ["billing/*", {kind: shard, namespace: mesh.demo}]  # "*": every scope
          maxPriority: 10    # when left out: 0
        - match: "subject:CN=reports,O=Example"  # a certificate without SPIFFE id
          roles: [mesh.read]
      # JSON Web Tokens that another service signs; none when left out.
      # bearer:
      #   jwks: https://id.example/keys.json  # or a file
      #   ca: id-ca.pem                       # when left out: the system's authorities
      #   issuer: https://id.example
      #   audience: mesh-demo                 # when left out: clusterId
    limits:
      connections: 4096            # of each listener, by callers who proved who they are; a quarter more for all others
      connectionsPerAddress: 2048
      streamsPerCaller: 128
      requestsPerSecond: 200       # of one caller
      burst: 400
      sessionsPerMember: 4         # attached to this node
      handshakeTimeout: 5s
      requestBytes: 65536
    tokens:
      # Signs leadership tokens; not signed when left out.
      # keys: token-keys.json
      lifetime: 1h
    control:
      # What needs no certificate beside healthz and readyz: held, leaders, events,
      # audit, metrics.
      open: []
    streams:
      max: 256             # at the same time, HTTP and gRPC each
      writeTimeout: 5s     # a reader slower than this is cut
      heartbeat: 10s       # comment on a silent SSE stream
    metrics:
      leaderSeries: 1000   # most series of mesh_leadership_leader
    log:
      level: info          # debug, info, warn, error
      format: auto         # text on a terminal, else json

  # Who is there and how they fare. Without this block the node does not gossip. See
  # docs/gossip.md; the environment overrides by MESH_GOSSIP__FANOUT=4 and so on.
  gossip:
    enabled: true                # when left out: whether anything else is written here
    # required. host:port, on UDP and TCP.
    listen: 127.0.0.1:7414
    # advertise: 10.0.0.1:7414   # how the others reach it; when left out: listen
    # Members to join; this node may be among them.
    seeds: ["127.0.0.1:7414", "127.0.0.1:7424", "127.0.0.1:7434"]
    # required, but on loopback with plaintext: true. Made by omnirelay keys gossip new.
    keyFile: gossip.keys
    plaintext: false
    interval: 100ms              # between two rounds of gossip
    fanout: 3                    # members told in a round
    probeInterval: 1s            # between two probes, of one member after the other
    probeTimeout: 500ms          # until others are asked to probe
    suspicion: 4                 # a suspect is dead after this x log10(members) x probeInterval, or up to 6 times that
    watchPeriod: 100ms           # between two probes of a member that leads a fast scope, or may
    watchMisses: 3               # probes in a row without an answer that make it suspect
    # What this node says of itself.
    role: node
    region: eu-1
    meshVersion: 1.0.0
    labels: {zone: a}            # when left out: those of mesh.leadership
    # Members of versions outside of these are not elected; when left out: any will do.
    minMeshVersion: 1.0.0
    maxMeshVersion: "1"
