// Package oldlayout holds what current code must recognise in a store: the data of release 0.1, and the reasons with
// which leaderd import and the former leaderd migrate close a log. The store drivers import it, so it must stay small.
package oldlayout

import (
	"strings"

	"github.com/omnirelay/leadership/core/store"
)

// Refusal returns the error for a place that must be imported. kind is "prefix" or "schema".
func Refusal(kind, name string) error {
	return store.Unfitf("%s %s holds the registry of release 0.1, which must be imported once: stop all nodes and run "+
		"`leaderd import --config FILE` with this node's configuration; do not delete it or choose another %[1]s, or the registry is lost", kind, name)
}

// Importing is the reason why the log of an external store is closed until leaderd import has finished. It is stored, so
// compare it with [IsImporting].
const Importing = importingFrom + "0.1: if `leaderd import --config FILE` was interrupted, run it again"

// importingFrom must never change. Release 0.3 stored it too, followed by a commit in place of the version.
const importingFrom = "it is being imported from release "

// IsImporting reports whether leaderd import of any release closed a log with this reason.
func IsImporting(reason string) bool { return strings.HasPrefix(reason, importingFrom) }

// Migrated reports whether a log that was closed for this reason may have been served from another store since. Until release
// 1.0, leaderd migrate closed its source with "moving to", "handed over to" and "moved to" in turn, followed by the target.
func Migrated(reason string) bool {
	return strings.HasPrefix(reason, "handed over to ") || strings.HasPrefix(reason, "moved to ")
}
