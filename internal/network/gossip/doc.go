// Package gossip reports the presence and health of members, using
// hashicorp/memberlist. Its reports are only advice: they may be wrong, late, or different on every node, and this
// package makes no decisions.
//
// memberlist tracks which members have joined and which are gone. This package adds whether a departed member sent a
// shutdown notice, and probes at a fixed interval for members that do not answer. Any process with a key of the keyring
// is trusted to be a member. Its messages are still bounded and validated, so that a faulty or newer peer can neither
// stop a node nor fill its memory.
package gossip
