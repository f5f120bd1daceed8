name: everything
about: a mix of faults, sizes and settings that differs by seed
replicas: 5
members: 5
scopes: 10
resources: 2
subscribers: 2
spares: 0
duration: 1m0s
quiet: 15s
ttl: 2s
ttls:
  - 743ms
  - 5.161s
  - 2m33.531s
  - 531ms
  - 57.393s
patience: 800ms
epsilon: 10
formationMembers: 0
deaf: 0
prepares: true
snapshotEntries: 100
rebalanceInterval: 0s
electionTimeout: 300ms
heartbeatInterval: 0s
viewBytes: 2000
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
  duplicate: 8
  late: 0
  lateMax: 6s
far: 0s
store:
  serveMin: 100µs
  serveMax: 4ms
  keepsIdentity: true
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
  withinMax: 0s
  transferEvery: 4s
  cancelEvery: 12s
  cordonEvery: 15s
  retireEvery: 6s
  readEvery: 1s
  evictEvery: 0s
  greedEvery: 0s
  nodesEvery: 0s
faults:
  - {fault: replica-crash-at-port, every: 9s, min: 100ms, max: 4s, steady: false}
  - {fault: replica-pause, every: 20s, min: 100ms, max: 5s, steady: false}
  - {fault: isolate-replica, every: 5s, min: 300ms, max: 6s, steady: false}
  - {fault: flapping-link, every: 4.5s, min: 300ms, max: 6s, steady: false}
  - {fault: split, every: 30s, min: 300ms, max: 5s, steady: false}
  - {fault: member-crash, every: 9s, min: 0s, max: 0s, steady: false}
  - {fault: slow-disk, every: 5s, min: 500ms, max: 5s, steady: false}
  - {fault: disk-error, every: 25s, min: 0s, max: 0s, steady: false}
  - {fault: hand-over, every: 40s, min: 0s, max: 0s, steady: false}
  - {fault: store-restart, every: 24s, min: 50ms, max: 3s, steady: false}
  - {fault: store-fail-over, every: 12.5s, min: 0s, max: 0s, steady: false}
safetyOnly: false
