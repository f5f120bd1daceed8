// Package raft is not for use outside this module. It replicates the log among the nodes, using etcd's Raft library. It
// also bootstraps a cluster, changes its voters, and detects that the disk of this replica or of others was lost or
// rolled back.
//
// A cluster is bootstrapped only after all its first voters have written a marker to their disks. A voter that later
// starts with an empty disk can therefore tell that it has lost its log, and halts.
//
// AddNode, ReplaceNode and RemoveNode only record the desired state in the registry's node table. The registrar then
// changes Raft's configuration one step at a time until it matches. It derives each step from the current state, so a
// new registrar can continue at any point. A new node is a learner until it has nearly caught up, a replacement is a
// single joint-consensus change, and a registrar that is being removed hands over first.
//
// Raft and the registry apply each change of nodes at the same index. A snapshot is taken at once, because a joining
// node needs one that lists it. Messages from unknown nodes are accepted, because the sender may have been added in an
// entry that this replica has not applied yet. A removed node is told so by its peers, and halts.
package raft
