name: default
about: each seed mixes a random subset of all features and faults, and shrinks limits and timers
replicas: 3
members: 2
scopes: 25
resources: 2
subscribers: 2
spares: 0
electors: 2
firstProtocol: 0
duration: 40s
quiet: 12s
ttl: 2s
ttls: []
patience: 800ms
epsilon: 10
formationMembers: 1
deaf: 1
prepares: false
snapshotEntries: 10000
rebalanceInterval: 0s
electionTimeout: 0s
heartbeatInterval: 0s
minHeartbeatInterval: 0s
viewBytes: 2000
limits:
  sessions: 0
  scopes: 0
  replies: 0
  history: 0
  leads: 0
  elections: 0
  jobBytes: 0
  jobKeys: 0
alikeNames: false
selective: true
capacity: 0
capacityForAll: false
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
  fastScopes: 0
syncMin: 200µs
syncMax: 5ms
workload:
  effectEvery: 700ms
  resignEvery: 7.27s
  closeEvery: 11.86s
  runEvery: 0s
  finishMax: 1.848s
  stuckOneIn: 5
  withinMax: 0s
  transferEvery: 920ms
  cancelEvery: 0s
  cordonEvery: 5.579s
  retireEvery: 0s
  readEvery: 2.089s
  evictEvery: 466ms
  greedEvery: 0s
  nodesEvery: 0s
  demandEvery: 0s
  refusedEvery: 882ms
  upgradeEvery: 0s
  processEvery: 15s
  assignEvery: 1.199s
  shutdownEvery: 19.133s
  parkEvery: 3.597s
  zoneEvery: 0s
  allOptions: true
  jobOptions: false
faults:
  - {fault: depose-coordinator, every: 28s, min: 1s, max: 5s, steady: false}
  - {fault: isolate-replica, every: 28s, min: 300ms, max: 6s, steady: false}
  - {fault: wall-jump, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: isolate-registrar, every: 28s, min: 300ms, max: 2s, steady: false}
  - {fault: replica-crash, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: black-hole-at-decision, every: 8.104s, min: 50ms, max: 1.5s, steady: false}
  - {fault: black-hole, every: 28s, min: 300ms, max: 2.5s, steady: false}
  - {fault: member-pause, every: 6.078s, min: 800ms, max: 2.6s, steady: false}
  - {fault: fence-jump, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: disk-loses-tail, every: 28s, min: 200ms, max: 2s, steady: false}
safetyOnly: false
