// Package store keeps a log on an external server (etcd, PostgreSQL, Redis, object storage) that can do
// one thing: change some named cells together, if one of them, the head, is what the caller saw.
//
// store.go has the calls on a log, and rules.go when they take effect. A Client makes them of
// looks (read.go) and changes (write.go) on a Server (cells.go). leaderd and the simulator run the
// same Client; a driver only compares and writes.
package store
