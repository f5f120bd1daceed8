// Package log is the interface to the ordered log that feeds a replica. Package raft stores the log on the replicas'
// own disks, and package external in an external store. The replica that leads the log is the registrar.
//
// A log never applies an entry and makes no callbacks. Step, Tick and Advance return a [Progress], which reports what
// has changed. Ready returns the data that must be durable before anything that depends on it is sent.
package log
