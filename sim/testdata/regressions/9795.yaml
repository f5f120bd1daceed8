name: default
about: each seed mixes a random subset of all features and faults, and shrinks limits and timers
replicas: 3
members: 3
scopes: 8
resources: 2
subscribers: 2
spares: 0
electors: 0
firstProtocol: 0
duration: 40s
quiet: 12s
ttl: 2s
ttls:
  - 1.509s
  - 1.287s
  - 1.617s
patience: 800ms
epsilon: 10
formationMembers: 1
deaf: 0
prepares: false
snapshotEntries: 150
rebalanceInterval: 300ms
electionTimeout: 600ms
heartbeatInterval: 0s
minHeartbeatInterval: 20ms
viewBytes: 2000
limits:
  sessions: 0
  scopes: 0
  replies: 0
  history: 0
  leads: 0
  elections: 0
  jobBytes: 3500
  jobKeys: 8
alikeNames: false
selective: false
twins: 2
zones: 0
scopeQuota: 0
collectInterval: 828ms
guardMarks: 0
clocks:
  maxPPM: 9900
  edge: false
  beyond: false
network:
  delayMin: 200µs
  delayMax: 3ms
  loss: 6
  duplicate: 19
  late: 7
  lateMax: 3s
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
  resignEvery: 6.237s
  closeEvery: 35.161s
  runEvery: 112ms
  finishMax: 4.699s
  stuckOneIn: 2
  withinMax: 3.338s
  transferEvery: 1.456s
  cancelEvery: 792ms
  cordonEvery: 0s
  retireEvery: 2.948s
  readEvery: 2.49s
  evictEvery: 0s
  greedEvery: 0s
  nodesEvery: 0s
  demandEvery: 0s
  refusedEvery: 422ms
  upgradeEvery: 0s
  processEvery: 520ms
  assignEvery: 0s
  zoneEvery: 0s
  allOptions: true
  jobOptions: true
faults:
  - {fault: gossip-suspects, every: 3.196s, min: 50ms, max: 4s, steady: false}
  - {fault: gossip-buries, every: 12.783s, min: 50ms, max: 5s, steady: false}
  - {fault: gossip-unsupported, every: 9.588s, min: 200ms, max: 5s, steady: false}
  - {fault: gossip-late, every: 28s, min: 500ms, max: 5s, steady: false}
  - {fault: wall-leap, every: 15.979s, min: 0s, max: 0s, steady: false}
  - {fault: member-crash, every: 15.979s, min: 0s, max: 0s, steady: false}
  - {fault: member-pause, every: 28s, min: 300ms, max: 6s, steady: false}
  - {fault: storm, every: 28s, min: 500ms, max: 5s, steady: false}
  - {fault: disk-error, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: clock-rate, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: hand-over, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: isolate-registrar, every: 19.175s, min: 300ms, max: 2s, steady: false}
  - {fault: isolate-member, every: 15.979s, min: 500ms, max: 4s, steady: false}
  - {fault: replica-crash, every: 9.588s, min: 0s, max: 0s, steady: false}
  - {fault: fence-jump, every: 28s, min: 0s, max: 0s, steady: false}
safetyOnly: false
