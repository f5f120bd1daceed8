name: default
about: each seed mixes a random subset of all features and faults, and shrinks limits and timers
replicas: 2
members: 5
scopes: 4
resources: 2
subscribers: 2
spares: 5
electors: 0
firstProtocol: 0
duration: 40s
quiet: 12s
ttl: 2s
ttls:
  - 2s
  - 2s
  - 437ms
  - 2s
  - 2s
patience: 800ms
epsilon: 10
formationMembers: 0
deaf: 0
prepares: true
snapshotEntries: 150
rebalanceInterval: 0s
electionTimeout: 0s
heartbeatInterval: 0s
minHeartbeatInterval: 20ms
viewBytes: 1
limits:
  sessions: 6
  scopes: 0
  replies: 0
  history: 0
  leads: 3
  elections: 0
  jobBytes: 0
  jobKeys: 0
alikeNames: false
selective: true
twins: 0
zones: 2
scopeQuota: 3
collectInterval: 752ms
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
  fastScopes: 2
syncMin: 200µs
syncMax: 5ms
workload:
  effectEvery: 700ms
  resignEvery: 3.103s
  closeEvery: 13.53s
  runEvery: 305ms
  finishMax: 1.828s
  stuckOneIn: 0
  withinMax: 2.428s
  transferEvery: 0s
  cancelEvery: 818ms
  cordonEvery: 3.132s
  retireEvery: 2.861s
  readEvery: 1.673s
  evictEvery: 263ms
  greedEvery: 0s
  nodesEvery: 2.85s
  demandEvery: 703ms
  refusedEvery: 239ms
  upgradeEvery: 877ms
  processEvery: 0s
  assignEvery: 0s
  zoneEvery: 7.169s
  allOptions: true
  jobOptions: true
faults:
  - {fault: disks-stall, every: 3.21s, min: 50ms, max: 400ms, steady: false}
  - {fault: zone-flaps, every: 17.12s, min: 1s, max: 10s, steady: false}
  - {fault: replica-reboot, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: isolate-replica, every: 21.4s, min: 300ms, max: 6s, steady: false}
  - {fault: flapping-link, every: 19.26s, min: 300ms, max: 6s, steady: false}
  - {fault: split, every: 16.05s, min: 300ms, max: 5s, steady: false}
  - {fault: storm, every: 9.63s, min: 500ms, max: 5s, steady: false}
  - {fault: wall-jump, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: hand-over, every: 28s, min: 0s, max: 0s, steady: false}
  - {fault: deaf-registrar, every: 12.84s, min: 500ms, max: 6s, steady: false}
  - {fault: wall-leap, every: 21.4s, min: 0s, max: 0s, steady: false}
  - {fault: isolate-member, every: 5.35s, min: 500ms, max: 4s, steady: false}
safetyOnly: false
