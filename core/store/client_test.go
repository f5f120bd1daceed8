package store

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
)

// stepped asks before each look and change which server gets it; nil: none.
type stepped func() *Memory

var errNoAnswer = errors.New("no answer")

func (s stepped) Look(r Range) (Sight, error) {
	if m := s(); m != nil {
		return m.Look(r)
	}
	return Sight{}, errNoAnswer
}

func (s stepped) Change(c *Change) (uint64, error) {
	if m := s(); m != nil {
		return m.Change(c)
	}
	return 0, errNoAnswer
}

func (stepped) InTurn(change func() error) error { return change() }

func tenEntries(t *testing.T) *story {
	s := begin(t)
	s.want(OK, "entries", &Call{Append: s.entries(1, make([]string, 9)...)})
	return s
}

func checkpointOf(index uint64, size int) *Call {
	return &Call{Checkpoint: &Checkpoint{Term: 1, TrimTo: index, Snapshot: &Snapshot{Index: index, Term: 1, Data: make([]byte, size)}}}
}

func whole() *Call { return &Call{Fetch: &Fetch{MaxBytes: core.MaxFetchBytes}} }

func isWhole(r *Reply) bool {
	return r.Status == OK && r.Snapshot.GetIndex()+uint64(len(r.Entries)) == r.Lead.Last
}

func (m *Memory) as(identity string) *Memory {
	c := m.Clone()
	c.Identity = identity
	return c
}

// The looks and changes of several processes come in any order, get lost, or reach a standby that was
// promoted. Each server holds a whole log after every step, and nobody takes one for damaged.
func TestCallsInAnyOrder(t *testing.T) {
	first := tenEntries(t).server
	rapid.Check(t, func(t *rapid.T) {
		servers := []*Memory{first.Clone()}
		var to *Memory
		var processes []func() (struct{}, bool)
		for range 3 {
			step, stop := iter.Pull(func(yield func(struct{}) bool) {
				var client Client
				for goOn := true; goOn; {
					c := someCall(t, servers[len(servers)-1])
					r := client.Do(stepped(func() *Memory {
						if goOn = goOn && yield(struct{}{}); !goOn {
							return nil
						}
						return to
					}), c)
					if r.Status == Unfit || c.Fetch != nil && r.Status == OK && !isWhole(r) {
						t.Errorf("%+v is answered with %+v", c, r)
					}
				}
			})
			defer stop()
			processes = append(processes, step)
		}
		promoted := rapid.IntRange(0, 300).Draw(t, "steps until a standby is promoted")
		for i := range 300 {
			if i == promoted {
				servers = append(servers, servers[0].as("y"))
			}
			n := rapid.IntRange(0, 20).Draw(t, "server")
			if to = servers[n%len(servers)]; n == 20 {
				to = nil
			}
			processes[rapid.IntRange(0, 2).Draw(t, "process")]()
			for _, m := range servers {
				if r := new(Client).Do(m, whole()); !isWhole(r) {
					t.Fatalf("server %s holds %+v", m.Identity, r)
				}
			}
		}
	})
}

// someCall makes sense on a server now.
func someCall(t *rapid.T, m *Memory) *Call {
	s := story{lead: new(Client).Do(m, &Call{Confirm: &Confirm{}}).Lead}
	last := s.lead.Last
	switch rapid.SampledFrom([]string{"fetch", "append", "checkpoint", "replace"}).Draw(t, "call") {
	case "append":
		a := s.entries(1, "a")
		a.Lead.Identity = m.Identity
		return &Call{Append: a}
	case "checkpoint":
		return checkpointOf(last, 1)
	case "replace":
		last = rapid.Uint64Range(1, last+1).Draw(t, "end") // its entries may have the indexes of old ones
		return &Call{Replace: &Replace{Guard: PositionOf(s.lead), Lead: &Lead{Term: 1, Last: last, Identity: m.Identity}, Snapshot: &Snapshot{Index: last, Data: fmt.Append(nil, m.version)}}}
	}
	return whole()
}

// A reader that is answered by two servers, in any order, neither halts for the pieces that one of
// them lacks, nor gets the entries behind a snapshot without it.
func TestAFetchFromTwoServers(t *testing.T) {
	s := tenEntries(t)
	servers := []*Memory{&s.server, s.server.as("y")}
	s.want(OK, "a checkpoint", checkpointOf(8, 1))
	for order := range 1 << 8 {
		rest := order << 1
		if r := new(Client).Do(stepped(func() *Memory { rest >>= 1; return servers[rest&1] }), whole()); !isWhole(r) {
			t.Fatalf("order %08b: %+v", order, r)
		}
	}
}

// A standby takes over at each step of a checkpoint, and may lack the step before. It has every
// entry that was acknowledged, and nothing may take them away.
func TestACheckpointAcrossAFailOver(t *testing.T) {
	for at, steps := 1, 1; at <= steps; at++ {
		for lacks := range 2 {
			s := tenEntries(t)
			before := []*Memory{s.server.as("y")}
			steps = 0
			s.client.Do(stepped(func() *Memory {
				before = append(before, s.server.as("y"))
				if steps++; len(before)-1 == at {
					s.server = *before[at-lacks]
					steps++ // there may be a later step to try
				}
				return &s.server
			}), checkpointOf(8, 3*pieceBytes))
			if r := s.want(OK, "reading", whole()); r.Lead.Last != 10 || !isWhole(r) {
				t.Errorf("at step %d, %d before: the log ends at %d and has a snapshot at %d and %d entries", at, lacks, r.Lead.Last, r.Snapshot.GetIndex(), len(r.Entries))
			}
		}
	}
}

// Checkpoints that fail leave no more than one behind.
func TestFailedCheckpointsFillNoServer(t *testing.T) {
	s := tenEntries(t)
	for i := range uint64(9) {
		steps := 0
		r := s.client.Do(stepped(func() *Memory {
			if steps++; steps == 5 { // the third piece
				return nil
			}
			return &s.server
		}), checkpointOf(i+1, 3*pieceBytes))
		if n := len(s.server.cells); r.Status != Failed || n != 10+2 {
			t.Fatalf("status %d, %d cells", r.Status, n)
		}
	}
}

// What was changed or lost is found by who reads it.
func TestDamageIsFound(t *testing.T) {
	for _, c := range []struct {
		prefix, value, want string // no value: the cell is gone
	}{
		{entryName(0, 8), "", "does not hold entry 8"},
		{entryName(0, 9), "\xff", "does not hold entry 9"},
		{entryName(0, 10), "", "lacks entry 10"},
		{recordsName(3), "\xff", "does not hold that audit record"},
		{"s/", "x", "is not what was written"},
		{"s/", "", "pieces of the snapshot"},
	} {
		s := tenEntries(t)
		s.want(OK, "a checkpoint", checkpointOf(6, 2*pieceBytes))
		s.publish(0, 3, "")
		at := s.server.before(c.prefix)
		if s.server.cells[at].Value = []byte(c.value); c.value == "" {
			s.server.cells = slices.Delete(s.server.cells, at, at+1)
		}
		r := &Reply{Status: OK}
		for after := uint64(0); after < 10 && r.Status == OK; after++ {
			r = s.client.Do(&s.server, &Call{Fetch: &Fetch{After: after, MaxBytes: 1}})
		}
		if r.Status == OK {
			r = s.client.Do(&s.server, &Call{Trail: &Trail{Limit: 10}})
		}
		if r.Status != Unfit || !strings.Contains(r.Text, c.want) {
			t.Errorf("%s: %q, want %q", c.prefix, r.Text, c.want)
		}
	}
}

func (s *story) publish(after, n uint64, why string) {
	s.Helper()
	p := &Publish{Term: 1, After: after}
	for i := range n {
		p.Records = append(p.Records, &core.Record{Seq: after + i + 1, Why: why})
	}
	s.want(OK, "records", &Call{Publish: p})
}

func TestTheNewestRecordsAreKept(t *testing.T) {
	s := begin(t)
	const each = 999
	for last := uint64(each); last < keepRecords+5*each; last += each {
		s.publish(last-each, each, "")
		oldest := s.want(OK, "the oldest", &Call{Trail: &Trail{Limit: 1}}).Records[0].Seq
		if kept := last - oldest + 1; kept < min(last, keepRecords) || kept >= keepRecords+each {
			t.Fatalf("%d of %d records are kept", kept, last)
		}
	}
}

func TestLargeRecordsArePublishedInPieces(t *testing.T) {
	s := begin(t)
	const size = 8 << 10
	s.publish(0, core.MaxPublishRecords, strings.Repeat("x", size))
	for _, c := range s.server.cells {
		if len(c.Value) > pieceBytes+2*size {
			t.Errorf("%s has %d bytes", c.Name, len(c.Value))
		}
	}
	if got := s.want(OK, "reading them", &Call{Trail: &Trail{After: 3, Limit: 1000}}).Records; len(got) != 1000 || got[999].Seq != 1003 {
		t.Errorf("%d records", len(got))
	}
}
