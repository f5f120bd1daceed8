name: everything
about: a mix of faults, sizes and settings that differs by seed
replicas: 3
members: 4
scopes: 3
resources: 2
subscribers: 2
spares: 0
duration: 1m0s
quiet: 15s
ttl: 2s
ttls:
  - 1.891s
  - 1.018s
  - 1.613s
  - 186ms
patience: 800ms
epsilon: 10
formationMembers: 2
deaf: 0
prepares: false
snapshotEntries: 20
rebalanceInterval: 0s
electionTimeout: 1s
heartbeatInterval: 0s
viewBytes: 1
limits:
  sessions: 0
  scopes: 0
  replies: 0
  history: 0
  leads: 0
  elections: 0
alikeNames: false
clocks:
  maxPPM: 9900
  edge: false
  beyond: false
network:
  delayMin: 200µs
  delayMax: 3ms
  loss: 0
  duplicate: 15
  late: 0
  lateMax: 6s
far: 0s
store:
  serveMin: 100µs
  serveMax: 4ms
  keepsIdentity: false
gossip:
  every: 400ms
  late: 300ms
  suspectAfter: 1.5s
  deadAfter: 4s
  fastScopes: 2
syncMin: 200µs
syncMax: 5ms
workload:
  effectEvery: 700ms
  resignEvery: 20s
  closeEvery: 30s
  runEvery: 0s
  finishMax: 800ms
  stuckOneIn: 1
  withinMax: 2s
  transferEvery: 4s
  cancelEvery: 12s
  cordonEvery: 15s
  retireEvery: 6s
  readEvery: 1s
  evictEvery: 0s
  greedEvery: 0s
  nodesEvery: 0s
faults:
  - {fault: replica-stalls, every: 24s, min: 1s, max: 6s, steady: false}
  - {fault: isolate-replica, every: 10s, min: 300ms, max: 6s, steady: false}
  - {fault: flapping-link, every: 18s, min: 300ms, max: 6s, steady: false}
  - {fault: isolate-member, every: 16s, min: 300ms, max: 6s, steady: false}
  - {fault: member-one-replica, every: 20s, min: 500ms, max: 8s, steady: false}
  - {fault: member-crash, every: 9s, min: 0s, max: 0s, steady: false}
  - {fault: storm, every: 18s, min: 500ms, max: 5s, steady: false}
  - {fault: resource-restart, every: 8s, min: 100ms, max: 2s, steady: false}
  - {fault: hand-over, every: 40s, min: 0s, max: 0s, steady: false}
safetyOnly: false
