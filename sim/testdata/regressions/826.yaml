name: everything
about: a mix of faults, sizes and settings that differs by seed
replicas: 3
members: 2
scopes: 16
resources: 2
subscribers: 2
spares: 0
duration: 1m0s
quiet: 15s
ttl: 2s
ttls:
  - 4.108s
  - 4.108s
patience: 800ms
epsilon: 10
formationMembers: 2
deaf: 0
prepares: true
snapshotEntries: 10000
rebalanceInterval: 0s
electionTimeout: 1.2s
heartbeatInterval: 0s
viewBytes: 0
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
  loss: 1
  duplicate: 8
  late: 4
  lateMax: 6s
far: 200ms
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
  stuckOneIn: 4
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
  - {fault: replica-crash, every: 4.5s, min: 100ms, max: 4s, steady: false}
  - {fault: replica-reboot, every: 25s, min: 0s, max: 0s, steady: false}
  - {fault: isolate-replica, every: 20s, min: 300ms, max: 6s, steady: false}
  - {fault: flapping-link, every: 18s, min: 300ms, max: 6s, steady: false}
  - {fault: member-crash, every: 18s, min: 0s, max: 0s, steady: false}
  - {fault: slow-disk, every: 20s, min: 500ms, max: 5s, steady: false}
  - {fault: disk-error, every: 25s, min: 0s, max: 0s, steady: false}
  - {fault: wall-jump, every: 40s, min: 0s, max: 0s, steady: false}
safetyOnly: false
