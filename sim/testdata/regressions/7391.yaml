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
  - 4.672s
  - 6.503s
  - 1.069s
patience: 800ms
epsilon: 10
formationMembers: 2
deaf: 1
prepares: true
snapshotEntries: 150
rebalanceInterval: 0s
electionTimeout: 300ms
heartbeatInterval: 0s
minHeartbeatInterval: 0s
viewBytes: 1
limits:
  sessions: 3
  scopes: 0
  replies: 0
  history: 0
  leads: 0
  elections: 1
  jobBytes: 0
  jobKeys: 0
alikeNames: false
selective: true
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
  delayMin: 5ms
  delayMax: 150ms
  loss: 0
  duplicate: 30
  late: 200
  lateMax: 800ms
far: 20ms
store:
  serveMin: 100µs
  serveMax: 4ms
  keepsIdentity: false
gossip:
  every: 400ms
  late: 300ms
  suspectAfter: 1.5s
  deadAfter: 4s
  fastScopes: 1
syncMin: 5ms
syncMax: 80ms
workload:
  effectEvery: 700ms
  resignEvery: 0s
  closeEvery: 15.312s
  runEvery: 455ms
  finishMax: 2.942s
  stuckOneIn: 0
  withinMax: 572ms
  transferEvery: 0s
  cancelEvery: 1.978s
  cordonEvery: 2.698s
  retireEvery: 14.98s
  readEvery: 950ms
  evictEvery: 178ms
  greedEvery: 0s
  nodesEvery: 0s
  demandEvery: 0s
  refusedEvery: 231ms
  upgradeEvery: 907ms
  processEvery: 0s
  assignEvery: 475ms
  zoneEvery: 0s
  allOptions: false
  jobOptions: true
faults:
  - {fault: gossip-suspects, every: 28s, min: 50ms, max: 4s, steady: false}
  - {fault: gossip-buries, every: 28s, min: 50ms, max: 5s, steady: false}
  - {fault: gossip-waves, every: 28s, min: 50ms, max: 5s, steady: false}
  - {fault: gossip-unsupported, every: 28s, min: 200ms, max: 5s, steady: false}
  - {fault: gossip-late, every: 28s, min: 500ms, max: 5s, steady: false}
  - {fault: member-witnessed, every: 28s, min: 100ms, max: 5s, steady: false}
  - {fault: depose-coordinator, every: 28s, min: 1s, max: 5s, steady: false}
  - {fault: replica-crash-at-port, every: 28s, min: 100ms, max: 4s, steady: false}
  - {fault: isolate-registrar, every: 28s, min: 300ms, max: 4s, steady: false}
  - {fault: split, every: 28s, min: 300ms, max: 5s, steady: false}
  - {fault: isolate-member, every: 28s, min: 300ms, max: 6s, steady: false}
  - {fault: member-crash, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: member-pause, every: 28s, min: 300ms, max: 6s, steady: false}
  - {fault: disk-error, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: resource-restart, every: 28s, min: 100ms, max: 2s, steady: false}
  - {fault: clock-rate, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: wall-jump, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: hand-over, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: all-crash, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: slow-registrar-disk, every: 28s, min: 200ms, max: 3s, steady: false}
  - {fault: nodes-stand-still, every: 28s, min: 30ms, max: 170ms, steady: false}
  - {fault: isolate-member, every: 28s, min: 500ms, max: 4s, steady: false}
  - {fault: replica-crash, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: black-hole-at-decision, every: 28s, min: 50ms, max: 1.5s, steady: false}
  - {fault: isolate-registrar, every: 28s, min: 800ms, max: 1.5s, steady: false}
  - {fault: replica-crash, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: crash-at-vote, every: 6.091s, min: 0s, max: 0s, steady: false}
  - {fault: fence-jump, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: voter-wiped, every: 28s, min: 0s, max: 0s, steady: false}
safetyOnly: true
