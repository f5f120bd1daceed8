// Package witness reports the exit of a member's process to the cluster, so that its successor need not wait for the
// lease. docs/build/failover.md describes the protocol.
//
// A member creates a secret [Key], labels its sessions with the key's digest, and gives the key to a witness over a
// Unix socket ([Link]). The witness ([Server]) reveals the key to a node when the kernel says that the process has
// exited and that every copy of the socket is closed. The second condition covers a fork, which has its parent's lease
// in memory and may still act on it.
//
// A supervisor greets a shared witness with "watch-also" and a pidfd of its container's process 1 ([LinkNamespace]).
// The witness then waits for that process too.
//
// A shared witness listens on a path. A private one ([Start]) is a child of the member and gets one end of a socket
// pair. It accepts these further lines, which a supervisor uses to cover the command that it runs:
//
//	cluster JSON   sets the nodes to report to
//	also           waits for one more process, whose pidfd is attached
//	hold           forbids the report until a matching "release"
package witness
