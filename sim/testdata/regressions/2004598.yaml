name: everything
about: a mix of faults, sizes and settings that differs by seed
replicas: 3
members: 4
scopes: 12
resources: 2
subscribers: 2
spares: 0
duration: 1m0s
quiet: 15s
ttl: 2s
ttls:
  - 9.558s
  - 7.68s
  - 3.13s
  - 6.002s
patience: 800ms
epsilon: 10
formationMembers: 2
deaf: 0
prepares: true
snapshotEntries: 5
rebalanceInterval: 0s
electionTimeout: 600ms
heartbeatInterval: 0s
viewBytes: 0
limits:
  sessions: 5
  scopes: 13
  replies: 47
  history: 42
  leads: 0
  elections: 6
alikeNames: false
clocks:
  maxPPM: 9900
  edge: false
  beyond: false
network:
  delayMin: 200µs
  delayMax: 3ms
  loss: 1
  duplicate: 0
  late: 3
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
  fastScopes: 2
syncMin: 200µs
syncMax: 5ms
workload:
  effectEvery: 700ms
  resignEvery: 20s
  closeEvery: 30s
  runEvery: 0s
  finishMax: 800ms
  stuckOneIn: 3
  withinMax: 2s
  transferEvery: 4s
  cancelEvery: 12s
  cordonEvery: 15s
  retireEvery: 6s
  readEvery: 1s
  evictEvery: 0s
  greedEvery: 0s
  nodesEvery: 0s
faults:
  - {fault: replica-stalls, every: 6s, min: 1s, max: 6s, steady: false}
  - {fault: replica-reboot, every: 12.5s, min: 0s, max: 0s, steady: false}
  - {fault: isolate-member, every: 16s, min: 300ms, max: 6s, steady: false}
  - {fault: member-pause, every: 3.5s, min: 300ms, max: 6s, steady: false}
  - {fault: member-stalls, every: 5s, min: 1s, max: 6s, steady: false}
  - {fault: storm, every: 18s, min: 500ms, max: 5s, steady: false}
  - {fault: slow-disk, every: 5s, min: 500ms, max: 5s, steady: false}
  - {fault: clock-rate, every: 5s, min: 0s, max: 0s, steady: false}
  - {fault: wall-jump, every: 10s, min: 0s, max: 0s, steady: false}
safetyOnly: false
