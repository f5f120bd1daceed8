//go:build unix

package logtest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/omnirelay/leadership/core/store"
)

// memory is a store without a server: the suite must find nothing wrong with it, and something with
// each of its mutants.
type memory struct {
	mu     sync.Mutex
	cells  store.Memory
	client store.Client
	mutate mutation
}

// mutation breaks a store: it may change the call before or the reply after, or make
// both up.
type mutation func(c *store.Call, do doing) *store.Reply

func (m *memory) Close() error { return nil }

func (m *memory) Do(_ context.Context, c *store.Call) *store.Reply {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mutate(c, func(c *store.Call) *store.Reply { return m.client.Do(&m.cells, c) })
}

type doing = func(*store.Call) *store.Reply

// onMemory runs a case that needs no server.
func onMemory(t *testing.T, seed int, run func(*bench), mutate mutation) error {
	var mu sync.Mutex
	logs, owners := map[string]*memory{}, map[string]string{}
	b := &bench{t: t, site: Site{ClusterID: "memory"}, seed: uint64(seed)}
	b.open = func(_ context.Context, at Site) (LogStore, error) {
		mu.Lock()
		defer mu.Unlock()
		if logs[at.Place] == nil {
			logs[at.Place], owners[at.Place] = &memory{cells: store.Memory{Identity: "memory"}, client: store.Client{Cluster: at.ClusterID}, mutate: mutate}, at.ClusterID
		}
		if owner := owners[at.Place]; owner != at.ClusterID {
			return nil, fmt.Errorf("it is of cluster %q", owner)
		}
		return logs[at.Place], nil
	}
	return b.perform(run)
}

func TestMemoryConforms(t *testing.T) {
	for i, c := range cases {
		if c.server {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			if err := onMemory(t, i, c.run, func(c *store.Call, do doing) *store.Reply { return do(c) }); err != nil {
				t.Error(err)
			}
		})
	}
}

// Each case finds what it is there for. Of random calls any difference will do.
func TestMutantsAreFound(t *testing.T) {
	for name, mutant := range map[string]struct {
		found  func(*bench)
		mutate mutation
	}{
		"the reply is another's": {randomCalls, func(c *store.Call, do doing) *store.Reply {
			r := do(c)
			r.ID++
			return r
		}},
		"a fetch knows no limit": {randomCalls, func(c *store.Call, do doing) *store.Reply {
			if c.Fetch != nil {
				return do(&store.Call{ID: c.ID, Fetch: &store.Fetch{After: c.Fetch.After, MaxBytes: 1 << 40}})
			}
			return do(c)
		}},
		"a beat of any term counts": {randomCalls, func(c *store.Call, do doing) *store.Reply {
			if c.Confirm != nil && c.Confirm.Beat {
				lead := do(&store.Call{Confirm: &store.Confirm{}}).Lead
				return do(&store.Call{ID: c.ID, Confirm: &store.Confirm{Term: lead.GetTerm(), Beat: true}})
			}
			return do(c)
		}},
		"a fetch leaves one out": {readers, func(c *store.Call, do doing) *store.Reply {
			r := do(c)
			if len(r.Entries) > 3 {
				r.Entries = append(r.Entries[:1:1], r.Entries[2:]...)
			}
			return r
		}},
		"an append is seen in part": {readers, func(c *store.Call, do doing) *store.Reply {
			r := do(c)
			if n := len(r.Entries); n > 1 && r.Lead.Last == r.Entries[n-1].Index {
				r.Entries = r.Entries[:n-1]
				r.Lead.Last, r.Lead.Chain = r.Entries[n-2].Index, r.Entries[n-2].Chain
			}
			return r
		}},
		"nothing is trimmed": {readers, func(c *store.Call, do doing) *store.Reply {
			if p := c.Checkpoint; p != nil {
				return do(&store.Call{ID: c.ID, Checkpoint: &store.Checkpoint{Term: p.Term, Snapshot: p.Snapshot}})
			}
			return do(c)
		}},
		"the audit trail is never trimmed": {auditTrail, func(c *store.Call, do doing) *store.Reply {
			if t := c.TrimTrail; t != nil {
				return do(&store.Call{ID: c.ID, TrimTrail: &store.TrimTrail{Term: t.Term}})
			}
			return do(c)
		}},
		"a snapshot is cut short": {limits, func(c *store.Call, do doing) *store.Reply {
			r := do(c)
			if s := r.Snapshot; s != nil {
				r.Snapshot = &store.Snapshot{Index: s.Index, Term: s.Term, Chain: s.Chain, Data: s.Data[:len(s.Data)-1]}
			}
			return r
		}},
		"what was acknowledged is not there": {storm, func(c *store.Call, do doing) *store.Reply {
			if a := c.Append; a != nil && strings.HasSuffix(string(a.Entries[len(a.Entries)-1].Data), "/5 too") { // the sixth of each registrar
				r := do(&store.Call{ID: c.ID, Confirm: &store.Confirm{}})
				r.Lead = a.Lead
				return r
			}
			return do(c)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := onMemory(t, 1, mutant.found, mutant.mutate)
			if err == nil {
				t.Fatal("it is not found")
			}
			found, _, _ := strings.Cut(err.Error(), "\n")
			t.Log(found)
		})
	}
}
