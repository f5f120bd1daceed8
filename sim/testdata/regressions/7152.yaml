name: default
about: each seed mixes a random subset of all features and faults, and shrinks limits and timers
replicas: 4
members: 3
scopes: 10
resources: 2
subscribers: 2
spares: 5
electors: 2
firstProtocol: 0
duration: 40s
quiet: 12s
ttl: 2s
ttls:
  - 430ms
  - 190ms
  - 290ms
patience: 800ms
epsilon: 10
formationMembers: 0
deaf: 0
prepares: false
snapshotEntries: 10000
rebalanceInterval: -1ns
electionTimeout: 1s
heartbeatInterval: 0s
minHeartbeatInterval: 20ms
viewBytes: 1
limits:
  sessions: 3
  scopes: 0
  replies: 0
  history: 29
  leads: 0
  elections: 0
  jobBytes: 0
  jobKeys: 0
alikeNames: false
selective: true
twins: 0
zones: 0
scopeQuota: 3
collectInterval: 4.158s
guardMarks: 2
clocks:
  maxPPM: 9900
  edge: true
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
  resignEvery: 2.967s
  closeEvery: 0s
  runEvery: 0s
  finishMax: 800ms
  stuckOneIn: 0
  withinMax: 3.188s
  transferEvery: 502ms
  cancelEvery: 1.78s
  cordonEvery: 6.378s
  retireEvery: 7.055s
  readEvery: 648ms
  evictEvery: 832ms
  greedEvery: 5.744s
  nodesEvery: 2.968s
  demandEvery: 1.093s
  refusedEvery: 0s
  upgradeEvery: 1.476s
  processEvery: 0s
  assignEvery: 0s
  zoneEvery: 0s
  allOptions: true
  jobOptions: false
faults:
  - {fault: wall-leap, every: 8s, min: 0s, max: 0s, steady: false}
  - {fault: isolate-member, every: 4s, min: 300ms, max: 6s, steady: false}
  - {fault: disk-error, every: 25s, min: 0s, max: 0s, steady: false}
  - {fault: isolate-registrar, every: 3s, min: 300ms, max: 2s, steady: false}
  - {fault: isolate-member, every: 2.5s, min: 500ms, max: 4s, steady: false}
  - {fault: black-hole-at-decision, every: 4s, min: 50ms, max: 1.5s, steady: false}
  - {fault: black-hole, every: 3s, min: 300ms, max: 2.5s, steady: false}
safetyOnly: false
