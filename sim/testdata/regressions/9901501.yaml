name: default
about: each seed mixes a random subset of all features and faults, and shrinks limits and timers
replicas: 5
members: 2
scopes: 4
resources: 2
subscribers: 2
spares: 0
electors: 0
firstProtocol: 0
duration: 40s
quiet: 12s
ttl: 2s
ttls: []
patience: 800ms
epsilon: 10
formationMembers: 2
deaf: 0
prepares: true
snapshotEntries: 10000
rebalanceInterval: 300ms
electionTimeout: 0s
heartbeatInterval: 0s
minHeartbeatInterval: 0s
viewBytes: 2000
limits:
  sessions: 0
  scopes: 0
  replies: 30
  history: 0
  leads: 0
  elections: 4
  jobBytes: 0
  jobKeys: 0
alikeNames: false
selective: false
twins: 0
zones: 0
scopeQuota: 0
collectInterval: 1.151s
guardMarks: 0
clocks:
  maxPPM: 9900
  edge: false
  beyond: false
network:
  delayMin: 200µs
  delayMax: 3ms
  loss: 7
  duplicate: 6
  late: 8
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
  fastScopes: 0
syncMin: 200µs
syncMax: 5ms
workload:
  effectEvery: 700ms
  resignEvery: 2.321s
  closeEvery: 0s
  runEvery: 170ms
  finishMax: 1.611s
  stuckOneIn: 1
  withinMax: 0s
  transferEvery: 1.098s
  cancelEvery: 1.229s
  cordonEvery: 12.783s
  retireEvery: 1.614s
  readEvery: 677ms
  evictEvery: 0s
  greedEvery: 0s
  nodesEvery: 0s
  demandEvery: 1.774s
  refusedEvery: 0s
  upgradeEvery: 0s
  processEvery: 1.669s
  assignEvery: 0s
  zoneEvery: 0s
  allOptions: true
  jobOptions: true
faults:
  - {fault: wall-leap, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: wall-leap, every: 10.677s, min: 0s, max: 0s, steady: false}
  - {fault: member-crash, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: replica-crash, every: 12.813s, min: 0s, max: 0s, steady: false}
  - {fault: black-hole-at-decision, every: 17.083s, min: 50ms, max: 1.5s, steady: false}
  - {fault: disk-loses-tail, every: 25.625s, min: 200ms, max: 2s, steady: false}
  - {fault: registrar-in-minority, every: 12.813s, min: 500ms, max: 2s, steady: false}
safetyOnly: false
