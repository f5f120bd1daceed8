// Package nodepb is not for use outside this module. It is the schema of the messages between nodes, and of the
// metadata that members publish by gossip. It is generated from node.proto.
package nodepb
