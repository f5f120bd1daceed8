name: default
about: each seed mixes a random subset of all features and faults, and shrinks limits and timers
replicas: 3
members: 4
scopes: 10
resources: 2
subscribers: 2
spares: 0
electors: 2
firstProtocol: 0
duration: 40s
quiet: 12s
ttl: 2s
ttls:
  - 1.633s
  - 2.638s
  - 1.088s
  - 10.136s
patience: 800ms
epsilon: 10
formationMembers: 1
deaf: 0
prepares: true
snapshotEntries: 150
rebalanceInterval: 300ms
electionTimeout: 1s
heartbeatInterval: 0s
minHeartbeatInterval: 20ms
viewBytes: 2000
limits:
  sessions: 0
  scopes: 0
  replies: 47
  history: 0
  leads: 2
  elections: 0
  jobBytes: 0
  jobKeys: 0
alikeNames: false
selective: true
twins: 0
zones: 0
scopeQuota: 1
collectInterval: 2.815s
guardMarks: 0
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
  resignEvery: 2.459s
  closeEvery: 28.575s
  runEvery: 241ms
  finishMax: 7.187s
  stuckOneIn: 3
  withinMax: 0s
  transferEvery: 910ms
  cancelEvery: 1.133s
  cordonEvery: 0s
  retireEvery: 1.368s
  readEvery: 323ms
  evictEvery: 1.924s
  greedEvery: 6.148s
  nodesEvery: 0s
  demandEvery: 572ms
  refusedEvery: 0s
  upgradeEvery: 0s
  processEvery: 0s
  assignEvery: 0s
  zoneEvery: 0s
  allOptions: true
  jobOptions: true
faults:
  - {fault: wall-leap, every: 7.4s, min: 0s, max: 0s, steady: false}
  - {fault: replica-pause, every: 9.25s, min: 100ms, max: 5s, steady: false}
  - {fault: split, every: 28s, min: 300ms, max: 5s, steady: false}
  - {fault: member-stalls, every: 18.5s, min: 1s, max: 6s, steady: false}
  - {fault: isolate-registrar, every: 5.55s, min: 300ms, max: 2s, steady: false}
  - {fault: replica-crash, every: 5.55s, min: 0s, max: 0s, steady: false}
  - {fault: black-hole-at-expiry, every: 3.7s, min: 20ms, max: 500ms, steady: false}
  - {fault: fence-jump, every: 18.5s, min: 0s, max: 0s, steady: false}
safetyOnly: false
