name: pending-requests
about: handovers with deadlines stay pending while they are cancelled, the registrar changes and replicas restart from snapshots
replicas: 3
members: 4
scopes: 6
resources: 2
subscribers: 2
spares: 0
duration: 40s
quiet: 15s
ttl: 2s
ttls: []
patience: 800ms
epsilon: 10
formationMembers: 2
deaf: 0
prepares: false
snapshotEntries: 6
rebalanceInterval: 0s
electionTimeout: 0s
heartbeatInterval: 0s
viewBytes: 350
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
  duplicate: 0
  late: 0
  lateMax: 0s
far: 0s
store:
  serveMin: 100µs
  serveMax: 4ms
  keepsIdentity: false
gossip:
  every: 0s
  late: 0s
  suspectAfter: 0s
  deadAfter: 0s
  fastScopes: 0
syncMin: 200µs
syncMax: 5ms
workload:
  effectEvery: 700ms
  resignEvery: 0s
  closeEvery: 0s
  runEvery: 0s
  finishMax: 12s
  stuckOneIn: 0
  withinMax: 5s
  transferEvery: 400ms
  cancelEvery: 600ms
  cordonEvery: 0s
  retireEvery: 0s
  readEvery: 400ms
  evictEvery: 0s
  greedEvery: 0s
  nodesEvery: 0s
faults:
  - {fault: all-crash, every: 9s, min: 0s, max: 0s, steady: false}
  - {fault: hand-over, every: 6s, min: 0s, max: 0s, steady: false}
safetyOnly: false
