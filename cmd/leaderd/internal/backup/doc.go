// Package backup implements the operations that work on a stored registry without a running node: backup, restore,
// status and the fence jump. It reaches the registry through its external store or through data directories.
package backup
