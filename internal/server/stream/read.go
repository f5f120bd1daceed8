package stream

import (
	"time"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// Copy is a node's copy of the registry.
type Copy interface {
	// View calls f with the registry and the status of now, under a read lock; f is quick.
	View(f func(g *registry.Registry, s replica.Status))
	// Changed is closed at the next change of either.
	Changed() <-chan struct{}
}

// Read calls f with the node's copy, or refuses because that may be stale. It first waits for an election that has just begun.
// That usually takes milliseconds, and a refusal would send the caller away for a second.
func Read(node Copy, f func(g *registry.Registry, s replica.Status)) (err error) {
	var changed <-chan struct{}
	var giveUp <-chan time.Time
	for {
		var wait time.Duration
		node.View(func(g *registry.Registry, s replica.Status) {
			if err, wait = s.Doubt(), s.ElectionWait; err == nil {
				f(g, s)
			}
		})
		if err == nil || wait == 0 {
			return err
		}
		if giveUp == nil { // look once more, with a channel that tells of later changes
			changed, giveUp = node.Changed(), time.After(wait)
			continue
		}
		select {
		case <-changed:
			changed = node.Changed()
		case <-giveUp:
			return err
		}
	}
}

// Doubt says why a node's copy may be stale, or returns nil. It does not wait.
func Doubt(node Copy) (err error) {
	if err = stalled(node); err == nil {
		node.View(func(_ *registry.Registry, s replica.Status) { err = s.Doubt() })
	}
	return err
}

// DoubtAfterElection is like [Doubt], but waits as [Read] does.
func DoubtAfterElection(node Copy) error {
	if err := stalled(node); err != nil {
		return err
	}
	return Read(node, func(*registry.Registry, replica.Status) {})
}

// stalled must be asked first, because View may wait for a loop that is blocked.
func stalled(node Copy) error {
	if loop, ok := node.(interface{ Stalled() error }); ok {
		return loop.Stalled()
	}
	return nil
}
