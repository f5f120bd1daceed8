// Package oldlayout words the refusal of a store that release a59a86e wrote.
package oldlayout

import "github.com/omnirelay/leadership/core/store"

// Refusal returns the error for a place that must be imported. kind is "prefix" or "schema".
func Refusal(kind, name string) error {
	return store.Unfitf("%s %s holds the registry of release a59a86e, which must be imported once: stop all nodes and run "+
		"`leaderd import --config FILE` with this node's configuration; do not delete it or choose another %[1]s, or fencing tokens start again at 1", kind, name)
}
