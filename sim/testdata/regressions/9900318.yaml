name: default
about: each seed mixes a random subset of all features and faults, and shrinks limits and timers
replicas: 3
members: 4
scopes: 6
resources: 2
subscribers: 2
spares: 0
electors: 3
firstProtocol: 0
duration: 40s
quiet: 12s
ttl: 2s
ttls: []
patience: 800ms
epsilon: 10
formationMembers: 0
deaf: 0
prepares: false
snapshotEntries: 10
rebalanceInterval: 300ms
electionTimeout: 0s
heartbeatInterval: 0s
minHeartbeatInterval: 20ms
viewBytes: 1
limits:
  sessions: 5
  scopes: 0
  replies: 0
  history: 64
  leads: 4
  elections: 5
  jobBytes: 0
  jobKeys: 8
alikeNames: false
selective: false
twins: 1
zones: 0
scopeQuota: 0
collectInterval: 1.501s
guardMarks: 0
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
  every: 400ms
  late: 300ms
  suspectAfter: 1.5s
  deadAfter: 4s
  fastScopes: 4
syncMin: 200µs
syncMax: 5ms
workload:
  effectEvery: 700ms
  resignEvery: 9.574s
  closeEvery: 0s
  runEvery: 104ms
  finishMax: 800ms
  stuckOneIn: 0
  withinMax: 301ms
  transferEvery: 360ms
  cancelEvery: 1.436s
  cordonEvery: 2.476s
  retireEvery: 0s
  readEvery: 588ms
  evictEvery: 358ms
  greedEvery: 0s
  nodesEvery: 0s
  demandEvery: 0s
  refusedEvery: 0s
  upgradeEvery: 0s
  processEvery: 1.934s
  assignEvery: 0s
  zoneEvery: 0s
  allOptions: false
  jobOptions: true
faults:
  - {fault: wall-leap, every: 13.565s, min: 0s, max: 0s, steady: false}
  - {fault: member-crash, every: 6.783s, min: 0s, max: 0s, steady: false}
  - {fault: replica-pause, every: 27.131s, min: 100ms, max: 5s, steady: false}
  - {fault: member-pause, every: 28s, min: 300ms, max: 6s, steady: false}
  - {fault: wall-jump, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: isolate-registrar, every: 28s, min: 300ms, max: 2s, steady: false}
  - {fault: delay-member, every: 5.426s, min: 1s, max: 2.5s, steady: false}
  - {fault: member-pause, every: 2.035s, min: 800ms, max: 2.6s, steady: false}
safetyOnly: false
