name: lost-disks
about: voters lose their disks at any moment from the founding on, while others are down, cut off or behind
replicas: 3
members: 4
scopes: 12
resources: 2
subscribers: 2
spares: 0
duration: 20s
quiet: 4s
ttl: 2s
ttls: []
patience: 800ms
epsilon: 10
formationMembers: 2
deaf: 0
prepares: false
snapshotEntries: 10000
rebalanceInterval: 0s
electionTimeout: 0s
heartbeatInterval: 0s
viewBytes: 350
limits:
  sessions: 0
  scopes: 0
  replies: 0
  history: 0
  leads: 0
  elections: 0
alikeNames: false
clocks:
  maxPPM: 9900
  edge: false
  beyond: false
network:
  delayMin: 200µs
  delayMax: 3ms
  loss: 0
  duplicate: 0
  late: 194
  lateMax: 4s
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
  resignEvery: 20s
  closeEvery: 0s
  runEvery: 0s
  finishMax: 800ms
  stuckOneIn: 0
  withinMax: 0s
  transferEvery: 4s
  cancelEvery: 12s
  cordonEvery: 15s
  retireEvery: 6s
  readEvery: 1s
  evictEvery: 0s
  greedEvery: 0s
  nodesEvery: 0s
faults:
  - {fault: voter-wiped, every: 800ms, min: 0s, max: 0s, steady: false}
  - {fault: replica-crash, every: 400ms, min: 0s, max: 0s, steady: false}
  - {fault: all-crash, every: 3.2s, min: 0s, max: 0s, steady: false}
  - {fault: isolate-replica, every: 800ms, min: 300ms, max: 3s, steady: false}
  - {fault: isolate-registrar, every: 1.2s, min: 300ms, max: 3s, steady: false}
  - {fault: one-way-link, every: 1.2s, min: 300ms, max: 3s, steady: false}
safetyOnly: true
