name: default
about: each seed mixes a random subset of all features and faults, and shrinks limits and timers
replicas: 4
members: 5
scopes: 13
resources: 2
subscribers: 2
spares: 0
electors: 0
firstProtocol: 0
duration: 40s
quiet: 12s
ttl: 1s
ttls: []
patience: 400ms
epsilon: 10
formationMembers: 1
deaf: 0
prepares: true
snapshotEntries: 10000
rebalanceInterval: 300ms
electionTimeout: 0s
heartbeatInterval: 0s
minHeartbeatInterval: 20ms
viewBytes: 350
limits:
  sessions: 0
  scopes: 0
  replies: 57
  history: 0
  leads: 10
  elections: 0
  jobBytes: 0
  jobKeys: 0
alikeNames: true
selective: false
twins: 0
zones: 0
scopeQuota: 3
collectInterval: 1.354s
guardMarks: 3
clocks:
  maxPPM: 9900
  edge: false
  beyond: false
network:
  delayMin: 200µs
  delayMax: 3ms
  loss: 8
  duplicate: 12
  late: 5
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
  resignEvery: 12.706s
  closeEvery: 38.973s
  runEvery: 0s
  finishMax: 800ms
  stuckOneIn: 0
  withinMax: 0s
  transferEvery: 981ms
  cancelEvery: 899ms
  cordonEvery: 7.189s
  retireEvery: 1.688s
  readEvery: 840ms
  evictEvery: 0s
  greedEvery: 0s
  nodesEvery: 0s
  demandEvery: 2.011s
  refusedEvery: 0s
  upgradeEvery: 0s
  processEvery: 0s
  assignEvery: 0s
  zoneEvery: 0s
  allOptions: false
  jobOptions: false
faults:
  - {fault: gossip-buries, every: 8.669s, min: 50ms, max: 5s, steady: false}
  - {fault: gossip-waves, every: 28s, min: 50ms, max: 5s, steady: false}
  - {fault: gossip-late, every: 10.836s, min: 500ms, max: 5s, steady: false}
  - {fault: wall-leap, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: member-witnessed, every: 8.669s, min: 100ms, max: 5s, steady: false}
  - {fault: replica-crash, every: 19.505s, min: 100ms, max: 4s, steady: false}
  - {fault: replica-pause, every: 28s, min: 100ms, max: 5s, steady: false}
  - {fault: isolate-member, every: 17.338s, min: 300ms, max: 6s, steady: false}
  - {fault: member-one-replica, every: 21.672s, min: 500ms, max: 8s, steady: false}
  - {fault: member-crash, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: member-stalls, every: 28s, min: 1s, max: 6s, steady: false}
  - {fault: slow-disk, every: 21.672s, min: 500ms, max: 5s, steady: false}
  - {fault: disk-error, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: clock-rate, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: wall-jump, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: registrar-stalls, every: 17.338s, min: 1s, max: 3s, steady: false}
  - {fault: slow-registrar-disk, every: 28s, min: 200ms, max: 3s, steady: false}
  - {fault: deaf-registrar, every: 28s, min: 500ms, max: 6s, steady: false}
  - {fault: lagging-replica, every: 17.338s, min: 1s, max: 6s, steady: false}
  - {fault: wall-leap, every: 21.672s, min: 0s, max: 0s, steady: false}
  - {fault: isolate-registrar, every: 28s, min: 300ms, max: 2s, steady: false}
  - {fault: isolate-member, every: 21.672s, min: 500ms, max: 4s, steady: false}
  - {fault: disk-loses-tail, every: 28s, min: 200ms, max: 2s, steady: false}
  - {fault: registrar-in-minority, every: 26.007s, min: 500ms, max: 2s, steady: false}
safetyOnly: false
