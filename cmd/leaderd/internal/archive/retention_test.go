package archive

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// fact is what the model knows of a backup. It takes nothing from names or receipts.
type fact struct {
	state   cluster
	gaps    bool
	intact  bool
	counted bool // its receipt was stored
}

// faults are what may happen in a run, besides a kill at any step, a damaged file and a lost result.
type faults struct {
	overlaps   bool // the run stalls at any step, while later runs go on
	unreadable bool // it cannot read some receipts
	trims      bool // the audit trail has dropped its records
	room       int  // see [memory]
}

// model is several clusters with one id that share a place.
type model struct {
	t        *rapid.T
	keep     int
	files    map[string][]byte
	facts    map[string]*fact
	clusters []*cluster
	ticks    int64
	stalled  []func() // each lets a stalled run continue, until it ends or stalls again
}

func newModel(t *rapid.T) *model {
	return &model{t: t, keep: rapid.IntRange(1, 3).Draw(t, "keep"), files: map[string][]byte{}, facts: map[string]*fact{}, clusters: []*cluster{{}}}
}

func (m *model) tick() int64 { m.ticks++; return m.ticks }

func (m *model) place() *memory { return &memory{files: m.files} }

// backUp does a run, which must succeed if f is nil. The run calls stall before any step at which it stalls.
func (m *model) backUp(c *cluster, f *faults, stall func()) {
	draw := func(label string, oneIn int) bool { return f != nil && rapid.IntRange(1, oneIn).Draw(m.t, label) == oneIn }
	if draw("trim", 8) && f.trims {
		c.trail = nil
	}
	c.begin(m.tick(), draw("same period", 2))
	own, dead := &fact{state: *c, gaps: draw("gaps", 4), intact: !draw("damage", 8)}, false
	var unreadable []string
	if draw("unreadable receipts", 3) && f.unreadable {
		unreadable = slices.DeleteFunc(m.place().backups(), func(name string) bool { return m.files[name+receiptSuffix] == nil || draw("readable", 2) })
	}
	p := m.place()
	p.unreadable = func(name string) bool { return slices.Contains(unreadable, strings.TrimSuffix(name, receiptSuffix)) }
	p.removed = func(name string) {
		if slices.Contains(unreadable, name) {
			m.t.Fatalf("%s was removed, but its receipt is unreadable", name)
		}
		m.checkRemoval(own, name)
	}
	if f != nil {
		p.room = f.room
	}
	if !own.intact {
		p.corrupt = func(content []byte) []byte { return content[:len(content)/2] }
	}
	p.before = func(verb, name string) error {
		backup, isReceipt := strings.CutSuffix(name, receiptSuffix)
		if verb == "put" && !isReceipt {
			m.facts[name] = own
		}
		if !dead && draw("stall", 3) && f.overlaps {
			stall()
		}
		if dead = dead || draw("kill", 10); dead {
			return errors.New("killed")
		}
		if f := m.facts[backup]; verb == "put" && isReceipt && m.files[name+partSuffix+"00000000"] != nil {
			if f.counted = true; !f.intact {
				m.t.Fatalf("%s got a receipt, but is damaged", backup)
			}
		}
		return nil
	}
	// The clock is anywhere, but no two runs begin in the same second.
	now := time.Unix(rapid.Int64Range(0, 3).Draw(m.t, "clock")<<28+m.ticks, 0)
	_, err := newRun(p, own.state, m.keep, now, own.gaps).take(context.Background())
	if err != nil && f == nil {
		m.t.Fatal(err)
	}
	if err == nil && c.current == own.state.current && !draw("lost result", 4) {
		c.succeeded = true
	}
}

// play does some runs of a cluster. Those that stall continue in any order.
func (m *model) play(c *cluster, runs int, f *faults) {
	var stalled []func() (struct{}, bool)
	for runs > 0 || len(stalled) > 0 {
		i := rapid.IntRange(0, len(stalled)-1+min(runs, 1)).Draw(m.t, "next")
		if i == len(stalled) {
			next, _ := iter.Pull(func(yield func(struct{}) bool) { m.backUp(c, f, func() { yield(struct{}{}) }) })
			stalled, runs = append(stalled, next), runs-1
		}
		if _, again := stalled[i](); !again {
			stalled = slices.Delete(stalled, i, i+1)
		}
	}
}

func (m *model) verified(name string) bool {
	return m.facts[name] != nil && m.facts[name].counted && m.files[name] != nil
}

func (m *model) checkRemoval(by *fact, file string) {
	name, _, _ := strings.Cut(file, ".backup")
	name += ".backup"
	f := m.facts[name]
	// Without a fence jump, the failed attempts of another cluster cannot be told from this one's.
	if f == nil || f.state.jumpedTo != by.state.jumpedTo {
		m.t.Fatalf("%s was removed, but is not this cluster's", file)
	}
	if !m.verified(name) || strings.Contains(file, partSuffix) {
		return
	}
	if !sameCluster(f.state, by.state) {
		m.t.Fatalf("%s was removed, but could restore another history", file)
	}
	newer, withoutGaps := 0, false
	for other, o := range m.facts {
		if other != name && m.verified(other) && sameCluster(o.state, by.state) {
			if withoutGaps = withoutGaps || !o.gaps; o.state.current.StartedNs > f.state.current.StartedNs || m.overlapped {
				newer++
			}
		}
	}
	if newer < m.keep || !f.gaps && !withoutGaps {
		m.t.Fatalf("removing %s leaves %d newer verified backups, want %d; one has no gaps: %t", file, newer, m.keep, withoutGaps)
	}
}

// sameCluster reports whether one state has come from the other, without a fence jump.
func sameCluster(a, b cluster) bool {
	return slices.Contains(a.runs, b.current) || slices.Contains(b.runs, a.current)
}

// fromBackup returns the state in one of the backups, or an empty one.
func (m *model) fromBackup() *cluster {
	names := slices.DeleteFunc(m.place().backups(), func(name string) bool { return m.facts[name] == nil })
	if len(names) == 0 {
		return &cluster{}
	}
	slices.SortFunc(names, func(a, b string) int {
		return int(m.facts[a].state.current.StartedNs - m.facts[b].state.current.StartedNs)
	})
	return new(m.facts[names[rapid.IntRange(0, len(names)-1).Draw(m.t, "backup")]].state)
}

// Pruning removes no backup of another cluster, whether that is a clone or the predecessor of a rebuilt, restored or rolled-back
// cluster, and none whose receipt it cannot read. It leaves the newest keep verified backups, and one without gaps. When the faults
// end, the place stops growing.
func TestPruning(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newModel(t)
		for _, name := range []string{"registry.backup", "notes.json", "mesh-2-19700101T000000Z-00000000-1.backup", "mesh-19700101T000000Z-00000000-1.backup"} {
			m.files[name] = []byte("foreign")
		}
		pick := func() *cluster {
			return m.clusters[len(m.clusters)-1-rapid.IntRange(0, len(m.clusters)-1).Draw(t, "cluster")]
		}
		m.overlapped = rapid.Bool().Draw(t, "overlaps")
		for range rapid.IntRange(1, 5).Draw(t, "events") {
			room := rapid.SampledFrom([]int{0, 0, 0, m.place().used() + 1}).Draw(t, "room")
			m.play(pick(), rapid.IntRange(1, 6).Draw(t, "runs"), &faults{overlaps: m.overlapped, unreadable: true, trims: true, room: room})
			switch rapid.SampledFrom([]string{"nothing", "roll back without a jump", "restore", "rebuild", "rebuild without a jump"}).Draw(t, "event") {
			case "rebuild":
				m.clusters = append(m.clusters, &cluster{history: history{jumpedTo: uint64(m.tick())}})
			case "rebuild without a jump":
				m.clusters = append(m.clusters, &cluster{})
			case "restore":
				c := m.fromBackup()
				c.jumpedTo, c.runs = uint64(m.tick()), nil
				m.clusters = append(m.clusters, c)
			case "roll back without a jump":
				m.clusters = append(m.clusters, m.fromBackup())
			}
		}
		c := pick()
		m.play(c, m.keep+1, nil)
		before := len(m.files)
		if m.play(c, 1, nil); len(m.files) > before {
			t.Fatalf("the place grew from %d to %d files", before, len(m.files))
		}
	})
}

// Runs that overlap in any way never delete the backups on which the others rely.
func TestPruningOfRunsThatOverlap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newModel(t)
		m.overlapped = true
		m.play(m.clusters[0], m.keep, nil)
		for range 30 {
			m.play(m.clusters[0], rapid.IntRange(2, 4).Draw(t, "runs"), &faults{overlaps: true})
		}
	})
}

// One cluster's failed attempts begin no series, and leave two files at most. When the faults end, a full place needs only a
// lower keep, and exactly keep backups remain, even if receipts were unreadable for a time.
func TestPruningAfterFailures(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newModel(t)
		c, f := m.clusters[0], &faults{unreadable: rapid.Bool().Draw(t, "unreadable"), room: rapid.IntRange(0, 12).Draw(t, "room")}
		lower := m.keep
		m.keep += rapid.IntRange(0, 9).Draw(t, "higher keep")
		for range rapid.IntRange(1, 30).Draw(t, "runs") {
			if m.play(c, 1, f); f.unreadable {
				continue
			}
			entries, _, _ := readCatalog(context.Background(), m.place(), "mesh")
			series := slices.Collect(maps.Keys(bySeries(entries)))
			// A leftover between verified backups expires with them, so only those after the last one count here.
			rest := 0
			for _, e := range entries {
				if rest++; m.verified(e.name) {
					rest = 0
				}
			}
			if len(series) > 1 || rest > 2 {
				t.Fatalf("the place has the series %v, and %d leftovers", series, rest)
			}
		}
		m.keep = lower
		if !f.unreadable {
			// Each kept backup may have the leftover of a node whose clock is ahead. One more has no gaps, and one is the new backup.
			p := m.place()
			p.room = 2*(m.keep+1) + 2
			c.begin(m.tick(), false)
			r := newRun(p, *c, m.keep, time.Unix(4<<28, 0), false)
			if _, err := r.take(context.Background()); err != nil {
				t.Fatalf("with room for %d backups and keep %d: %v", p.room, m.keep, err)
			}
		}
	})
}
