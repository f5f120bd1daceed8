// Package archive keeps the backups that a cluster takes of itself: it stores, verifies, prunes and lists them.
//
// Each backup has a receipt, a small JSON file that is written only after the backup has been read back and verified. A
// backup without a receipt never counts.
//
// The cluster id does not prove whose backup a file is, because a rebuilt, rolled-back or cloned cluster has the same id.
// A cluster therefore prunes only the backups that it descends from. The proof is a record of its hash-chained audit trail,
// which the receipt quotes. The trail drops old records, so backups form series, in which each descends from the one before
// it, and only the newest needs the proof. Pruning depends on no clock.
package archive
