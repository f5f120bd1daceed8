name: default
about: each seed mixes a random subset of all features and faults, and shrinks limits and timers
replicas: 3
members: 2
scopes: 13
resources: 2
subscribers: 2
spares: 0
electors: 0
firstProtocol: 0
duration: 40s
quiet: 12s
ttl: 2s
ttls:
  - 127ms
  - 270ms
patience: 800ms
epsilon: 10
formationMembers: 2
deaf: 0
prepares: true
snapshotEntries: 10000
rebalanceInterval: 0s
electionTimeout: 1s
heartbeatInterval: 0s
minHeartbeatInterval: 20ms
viewBytes: 0
limits:
  sessions: 0
  scopes: 14
  replies: 0
  history: 0
  leads: 0
  elections: 13
  jobBytes: 0
  jobKeys: 0
alikeNames: true
selective: false
twins: 0
zones: 0
scopeQuota: 0
collectInterval: 0s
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
  every: 400ms
  late: 300ms
  suspectAfter: 1.5s
  deadAfter: 4s
  fastScopes: 9
syncMin: 200µs
syncMax: 5ms
workload:
  effectEvery: 700ms
  resignEvery: 2.768s
  closeEvery: 10.732s
  runEvery: 0s
  finishMax: 3.618s
  stuckOneIn: 5
  withinMax: 522ms
  transferEvery: 821ms
  cancelEvery: 0s
  cordonEvery: 7.072s
  retireEvery: 8.733s
  readEvery: 1.031s
  evictEvery: 0s
  greedEvery: 0s
  nodesEvery: 0s
  demandEvery: 0s
  refusedEvery: 0s
  upgradeEvery: 0s
  processEvery: 0s
  assignEvery: 0s
  zoneEvery: 0s
  allOptions: true
  jobOptions: false
faults:
  - {fault: replica-crash-at-port, every: 28s, min: 100ms, max: 4s, steady: false}
  - {fault: replica-stalls, every: 28s, min: 1s, max: 6s, steady: false}
  - {fault: split, every: 28s, min: 300ms, max: 5s, steady: false}
  - {fault: member-one-replica, every: 28s, min: 500ms, max: 8s, steady: false}
  - {fault: member-pause, every: 28s, min: 300ms, max: 6s, steady: false}
  - {fault: clock-rate, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: slow-registrar-disk, every: 28s, min: 200ms, max: 3s, steady: false}
  - {fault: nodes-stand-still, every: 19.932s, min: 30ms, max: 170ms, steady: false}
  - {fault: deaf-registrar, every: 28s, min: 500ms, max: 6s, steady: false}
  - {fault: lagging-replica, every: 28s, min: 1s, max: 6s, steady: false}
  - {fault: black-hole-at-decision, every: 26.575s, min: 50ms, max: 1.5s, steady: false}
  - {fault: black-hole-at-expiry, every: 26.575s, min: 20ms, max: 500ms, steady: false}
  - {fault: black-hole, every: 28s, min: 300ms, max: 2.5s, steady: false}
  - {fault: member-pause, every: 19.932s, min: 800ms, max: 2.6s, steady: false}
  - {fault: disk-rolled-back, every: 28s, min: 1s, max: 6s, steady: false}
  - {fault: isolate-registrar, every: 26.575s, min: 700ms, max: 2s, steady: false}
safetyOnly: true
