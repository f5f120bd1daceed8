name: everything
about: a mix of faults, sizes and settings that differs by seed
replicas: 5
members: 4
scopes: 8
resources: 2
subscribers: 2
spares: 0
duration: 1m0s
quiet: 15s
ttl: 2s
ttls:
  - 1.203s
  - 1.88s
  - 1.362s
  - 1.955s
patience: 800ms
epsilon: 10
formationMembers: 0
deaf: 0
prepares: false
snapshotEntries: 10000
rebalanceInterval: 0s
electionTimeout: 600ms
heartbeatInterval: 0s
viewBytes: 350
limits:
  sessions: 0
  scopes: 0
  replies: 0
  history: 0
  leads: 0
  elections: 0
alikeNames: true
clocks:
  maxPPM: 9900
  edge: false
  beyond: false
network:
  delayMin: 200µs
  delayMax: 3ms
  loss: 8
  duplicate: 6
  late: 9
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
  stuckOneIn: 2
  withinMax: 1s
  transferEvery: 4s
  cancelEvery: 12s
  cordonEvery: 15s
  retireEvery: 6s
  readEvery: 1s
  evictEvery: 0s
  greedEvery: 0s
  nodesEvery: 0s
faults:
  - {fault: replica-crash, every: 4.5s, min: 100ms, max: 4s, steady: false}
  - {fault: replica-crash-at-port, every: 9s, min: 100ms, max: 4s, steady: false}
  - {fault: replica-stalls, every: 12s, min: 1s, max: 6s, steady: false}
  - {fault: replica-reboot, every: 12.5s, min: 0s, max: 0s, steady: false}
  - {fault: isolate-registrar, every: 4s, min: 300ms, max: 4s, steady: false}
  - {fault: isolate-replica, every: 20s, min: 300ms, max: 6s, steady: false}
  - {fault: one-way-registrar, every: 12s, min: 300ms, max: 5s, steady: false}
  - {fault: one-way-link, every: 8s, min: 300ms, max: 6s, steady: false}
  - {fault: member-one-replica, every: 5s, min: 500ms, max: 8s, steady: false}
  - {fault: member-crash, every: 18s, min: 0s, max: 0s, steady: false}
  - {fault: member-stalls, every: 10s, min: 1s, max: 6s, steady: false}
  - {fault: storm, every: 9s, min: 500ms, max: 5s, steady: false}
  - {fault: disk-error, every: 25s, min: 0s, max: 0s, steady: false}
  - {fault: clock-rate, every: 10s, min: 0s, max: 0s, steady: false}
  - {fault: hand-over, every: 20s, min: 0s, max: 0s, steady: false}
safetyOnly: false
