// Package auditdb stores a node's audit trail in a bbolt file.
//
// The file has three buckets. "blocks" holds up to 256 consecutive records per value, compressed, under the sequence
// number of the first. "index" holds a summary of each block under the same key, so that a query decodes only the
// blocks that may match. "header" holds the format and the [Extent], so that [Open] reads a constant number of pages.
// Every value starts with a checksum.
//
// The file is expendable. On any damage it is moved aside and replaced by an empty one, and its intact records are
// copied back in the background. [DB.Run] fetches the rest from other nodes.
//
// bbolt makes every change, but this package reads the pages itself, for two reasons. bbolt trusts its pages, so a
// damaged one can make it exhaust the stack or the memory, which a program cannot recover from. And bbolt locks the
// file, while a backup must read it from another process.
package auditdb
