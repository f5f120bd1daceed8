// Package logpb is the schema of what is durable: entries of the log, the state, and audit records.
// It is generated from log.proto.
package logpb
