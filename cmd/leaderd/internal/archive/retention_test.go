package archive

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// fact is what the model knows of a backup. It takes nothing from names or receipts.
type fact struct {
	state    cluster
	gaps     bool
	intact   bool
	counted  bool    // its receipt was stored
	replaces []*fact // the backups that were pruned while this one was verified
}

// faults are what may happen in a run, besides a kill at any step, a damaged file and a lost result.
type faults struct {
	unreadable bool // it cannot read some receipts
	trims      bool // the audit trail has dropped its records
}

// model is several clusters with one id that share a place.
type model struct {
	t        *rapid.T
	keep     int
	files    map[string][]byte
	facts    map[string]*fact
	clusters []*cluster
	ticks    int64
	room     int // see [memory]
	// overlaps lets a run stall at any step, while later runs go on. Runs may then finish in any order.
	overlaps bool
	breaches []string
}

func newModel(t *rapid.T) *model {
	return &model{t: t, keep: rapid.IntRange(1, 3).Draw(t, "keep"), files: map[string][]byte{}, facts: map[string]*fact{}, clusters: []*cluster{{}}}
}

func (m *model) tick() int64 { m.ticks++; return m.ticks }

// breach leaves the failure to [model.play], because rapid tells failures apart by their stacks, which a coroutine hides.
func (m *model) breach(format string, args ...any) {
	m.breaches = append(m.breaches, fmt.Sprintf(format, args...))
}

func (m *model) place() *memory { return &memory{files: m.files, room: m.room} }

// backUp does a run, which must succeed if f is nil. The run calls stall before any step at which it stalls.
func (m *model) backUp(c *cluster, f *faults, stall func()) {
	draw := func(label string, oneIn int) bool {
		return f != nil && rapid.IntRange(1, oneIn).Draw(m.t, label) == oneIn
	}
	if draw("trim", 8) && f.trims {
		c.trail = nil
	}
	c.begin(m.tick(), draw("same period", 2))
	own, dead := &fact{state: *c, gaps: draw("gaps", 4), intact: !draw("damage", 8)}, false
	var unreadable, listedUnverified []string
	if draw("unreadable receipts", 3) && f.unreadable {
		unreadable = slices.DeleteFunc(m.place().backups(), func(name string) bool { return m.files[name+receiptSuffix] == nil || draw("readable", 2) })
	}
	p := m.place()
	p.unreadable = func(name string) bool { return slices.Contains(unreadable, strings.TrimSuffix(name, receiptSuffix)) }
	p.removed = func(name string) {
		if slices.Contains(unreadable, name) {
			m.breach("%s was removed, but its receipt is unreadable", name)
		}
		m.checkRemoval(own, name, slices.Contains(listedUnverified, name))
	}
	if !own.intact {
		p.corrupt = func(content []byte) []byte { return content[:len(content)/2] }
	}
	p.before = func(verb, name string) error {
		backup, isReceipt := strings.CutSuffix(name, receiptSuffix)
		if verb == "create" && !isReceipt {
			m.facts[name] = own
		}
		if m.overlaps && !dead && draw("stall", 3) {
			stall()
		}
		if dead = dead || draw("kill", 10); dead {
			return errors.New("killed")
		}
		if verb == "list" {
			listedUnverified = slices.DeleteFunc(p.backups(), m.verified)
		}
		m.t.Logf("run %v (gaps: %t): %s %s", own.state.current, own.gaps, verb, name)
		if f := m.facts[backup]; verb == "put" && isReceipt && m.files[name+partSuffix+"00000000"] != nil {
			if f.counted = true; !f.intact {
				m.breach("%s got a receipt, but is damaged", backup)
			}
		}
		return nil
	}
	// The clock is anywhere, but runs that overlap do not begin in the same second of a minute.
	now := time.Unix(rapid.Int64Range(0, 3).Draw(m.t, "clock")*60<<22+m.ticks, 0)
	_, err := newRun(p, own.state, m.keep, now, own.gaps).take(context.Background())
	if err != nil && f == nil {
		m.breach("a run without faults failed: %v", err)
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
		if len(m.breaches) > 0 {
			m.t.Fatal(m.breaches[0])
		}
	}
}

func (m *model) verified(name string) bool {
	return m.facts[name] != nil && m.facts[name].counted && m.files[name] != nil
}

// checkRemoval judges a deletion. If it is late, the backup got its receipt after the run had listed it. It may then go as a failed
// attempt, but must not have taken the place of a backup that was pruned.
func (m *model) checkRemoval(by *fact, file string, late bool) {
	name, _, _ := strings.Cut(file, ".backup")
	name += ".backup"
	f := m.facts[name]
	// Without a fence jump, the failed attempts of another cluster cannot be told from this one's.
	if f == nil || f.state.jumpedTo != by.state.jumpedTo {
		m.breach("%s was removed, but is not this cluster's", file)
		return
	}
	if !m.verified(name) || strings.Contains(file, partSuffix) {
		return
	}
	if !sameCluster(f.state, by.state) {
		m.breach("%s was removed, but could restore another history", file)
	}
	newer, withoutGaps := 0, false
	for other, o := range m.facts {
		if other == name || !m.verified(other) || !sameCluster(o.state, by.state) {
			continue
		}
		if withoutGaps = withoutGaps || !o.gaps; o.state.current.StartedNs > f.state.current.StartedNs || m.overlaps {
			newer++
		}
		if !late {
			o.replaces = append(o.replaces, f)
		}
	}
	needsKeep := !late || len(f.replaces) > 0
	needsNoGaps := !f.gaps && (!late || slices.ContainsFunc(f.replaces, func(o *fact) bool { return !o.gaps }))
	if needsKeep && newer < m.keep || needsNoGaps && !withoutGaps {
		m.breach("removing %s leaves %d newer verified backups, want %d; one has no gaps: %t", file, newer, m.keep, withoutGaps)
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
		m.overlaps = rapid.Bool().Draw(t, "overlaps")
		for range rapid.IntRange(1, 5).Draw(t, "events") {
			m.room = rapid.SampledFrom([]int{0, 0, 0, m.place().used() + 1}).Draw(t, "room")
			m.play(pick(), rapid.IntRange(1, 6).Draw(t, "runs"), &faults{unreadable: true, trims: true})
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
		m.room = 0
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
		m.overlaps = true
		m.play(m.clusters[0], m.keep, nil)
		for range 15 {
			m.play(m.clusters[0], rapid.IntRange(2, 4).Draw(t, "runs"), &faults{})
		}
	})
}

// One cluster's failed attempts begin no series, and leave two files at most. When the faults end, a full place needs only a lower
// keep, and exactly keep backups remain. They also do if receipts were unreadable for a time, which may begin a series.
func TestPruningAfterFailures(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newModel(t)
		c, lower := m.clusters[0], m.keep
		f := &faults{unreadable: rapid.Bool().Draw(t, "unreadable")}
		if !f.unreadable { // the room is enough for the lower keep, one backup without gaps, one failed attempt and the new backup
			m.room = rapid.SampledFrom([]int{0, lower + 3, lower + 6}).Draw(t, "room")
		}
		count := func() (verified int) {
			return len(slices.DeleteFunc(m.place().backups(), func(name string) bool { return !m.verified(name) }))
		}
		m.keep += rapid.IntRange(0, 9).Draw(t, "higher keep")
		for range 30 {
			m.play(c, 1, f)
			entries, _, err := readCatalog(context.Background(), m.place(), "mesh")
			if series, rest := len(bySeries(entries)), m.place().used()-count(); err != nil || !f.unreadable && (series > 1 || rest > 2) {
				t.Fatalf("the place has %d series, and %d files of failed attempts; %v", series, rest, err)
			}
		}
		m.keep = lower
		if m.play(c, m.keep, nil); count() != m.keep || !f.unreadable && len(m.files) != 2*m.keep {
			t.Fatalf("with keep %d, the place holds %v", m.keep, slices.Sorted(maps.Keys(m.files)))
		}
	})
}
