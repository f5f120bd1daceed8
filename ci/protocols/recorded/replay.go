package recorded

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// Player applies entries to a registry.
type Player struct {
	Registry *registry.Registry
	limits   registry.Limits
}

// NewPlayer returns a player with an empty registry.
func NewPlayer() *Player { return &Player{Registry: registry.New(0)} }

// Apply applies one entry.
func (p *Player) Apply(e Entry) (*registry.Outcome, error) {
	if e.Limits != "" {
		p.limits = registry.Limits{}
		if err := json.Unmarshal([]byte(e.Limits), &p.limits); err != nil {
			return nil, err
		}
		p.Registry.Limit(core.MaxViewBytes, p.limits)
	}
	if len(e.Members) == 2 {
		return p.Registry.ApplyMembers(e.Index, e.Payload, e.Members[0], e.Members[1])
	}
	return p.Registry.Apply(e.Index, e.Term, e.Payload)
}

func (p *Player) restart() error {
	data, err := registry.EncodeSnapshot(p.Registry.Snapshot())
	if err != nil {
		return err
	}
	if p.Registry, err = registry.ReadSnapshot(data, 0); err != nil {
		return err
	}
	p.Registry.Limit(core.MaxViewBytes, p.limits)
	return nil
}

// play applies entries, and adds all that they cause to a digest.
func (p *Player) play(entries []Entry, d *digest) (outcomes []*registry.Outcome, err error) {
	for _, e := range entries {
		out, err := p.Apply(e)
		if err != nil {
			return outcomes, err
		}
		outcomes = append(outcomes, out)
		d.addOutcome(out)
	}
	d.addRegistry(p.Registry)
	return outcomes, nil
}

// Record sets the digests to those of this build. It calls progress after each digest.
func (l *Log) Record(progress func()) error {
	p, d := NewPlayer(), newDigest()
	l.Digests = nil
	for entries := range slices.Chunk(l.Entries, stride) {
		if outcomes, err := p.play(entries, d); err != nil {
			return fmt.Errorf("%s: entry %d: %w", l.Name, len(l.Digests)*stride+len(outcomes)+1, err)
		}
		l.Digests = append(l.Digests, d.sum)
		progress()
	}
	return nil
}

// Replay returns an error unless this build has the recorded digests, also after restarts from snapshots. It passes the outcomes
// of each stride to observe before it compares them.
func (l Log) Replay(observe func([]*registry.Outcome)) error {
	const firstRestart, restartEvery = 5, 20 // strides
	strides := slices.Collect(slices.Chunk(l.Entries, stride))
	if len(strides) != len(l.Digests) {
		return fmt.Errorf("%s has %d digests, want %d", l.Name, len(l.Digests), len(strides))
	}
	p, d := NewPlayer(), newDigest()
	for i, entries := range strides {
		if i%restartEvery == firstRestart {
			if err := p.restart(); err != nil {
				observe(nil)
				return fmt.Errorf("%s: restart after entry %d: %w", l.Name, i*stride, err)
			}
		}
		outcomes, err := p.play(entries, d)
		if observe(outcomes); err != nil {
			return fmt.Errorf("%s: entry %d: %w", l.Name, i*stride+len(outcomes)+1, err)
		}
		if d.sum != l.Digests[i] {
			return fmt.Errorf("%s: entries %d to %d give other replies, records, views or state than in the release", l.Name, i*stride+1, i*stride+len(entries))
		}
	}
	return nil
}
