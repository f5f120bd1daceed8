// Package nodepb is the schema of messages between nodes, and of what members say of themselves in gossip.
// It is generated from node.proto.
package nodepb
