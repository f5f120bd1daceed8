// Package logpb is the schema of stored data: log entries, the registry's state, and audit records. It is generated
// from log.proto.
package logpb
