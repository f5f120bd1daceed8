//go:build setup

package kubernetes_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	lineWarm  = "warm"
	lineBegin = "begin"
	lineEnd   = "end"
)

// journalLine is what a replica records about itself.
type journalLine struct {
	What, Object string
	Fence        uint64
	Version      uint64 // the object's resourceVersion, as read or as written
	At           time.Duration
}

func parseJournalLine(text string) (l journalLine, err error) {
	_, err = fmt.Sscanf(text, "%s %q %d %d %d", &l.What, &l.Object, &l.Fence, &l.Version, &l.At)
	return l, err
}

type timeSpan struct{ from, to time.Duration }

func (s timeSpan) meets(other timeSpan) bool { return s.from < other.to && other.from < s.to }

// reconcileRecord is one call of Reconcile.
type reconcileRecord struct {
	timeSpan
	replica, object string
	fence           uint64
	read, left      uint64 // versions
	paused          bool
}

// reconcilesOf pairs the lines of one replica. A reconcile without an end has lasted until the replica was killed.
func reconcilesOf(replica string, lines []journalLine, pauses []timeSpan, killed time.Duration) (all []reconcileRecord) {
	open := map[string]int{}
	for _, l := range lines {
		switch l.What {
		case lineBegin:
			open[l.Object] = len(all)
			all = append(all, reconcileRecord{timeSpan{l.At, max(l.At, killed)}, replica, l.Object, l.Fence, l.Version, l.Version, false})
		case lineEnd:
			all[open[l.Object]].to, all[open[l.Object]].left = l.At, l.Version
		}
	}
	for i := range all {
		all[i].paused = slices.ContainsFunc(pauses, all[i].meets)
	}
	return all
}

// verdict is what the journals of all replicas show.
type verdict struct {
	reconciles, moves int
	excused           int      // overlaps with a reconcile whose process was paused
	overlaps, stale   []string // violations
}

func judgeReconciles(all []reconcileRecord) verdict {
	v := verdict{reconciles: len(all)}
	slices.SortFunc(all, func(a, b reconcileRecord) int { return cmp.Compare(a.from, b.from) })
	byObject := map[string][]reconcileRecord{}
	for _, r := range all {
		earlier := byObject[r.object]
		if len(earlier) > 0 && earlier[len(earlier)-1].replica != r.replica {
			v.moves++
		}
		for _, e := range earlier {
			v.compare(e, r)
		}
		byObject[r.object] = append(earlier, r)
	}
	return v
}

func (v *verdict) compare(earlier, r reconcileRecord) {
	switch overlap := earlier.meets(r.timeSpan); {
	case earlier.replica == r.replica:
	case overlap && earlier.paused:
		v.excused++
	case overlap:
		v.overlaps = append(v.overlaps, fmt.Sprintf("%+v began during %+v", r, earlier))
	case !earlier.paused && earlier.fence < r.fence && earlier.left != earlier.read && r.read < earlier.left:
		v.stale = append(v.stale, fmt.Sprintf("%+v has missed the write of %+v", r, earlier))
	}
}

func (v verdict) check(t *testing.T) {
	t.Helper()
	t.Logf("%d reconciles; objects changed replica %d times; %d overlaps with a paused replica", v.reconciles, v.moves, v.excused)
	for what, found := range map[string][]string{"overlaps": v.overlaps, "stale reads": v.stale} {
		if len(found) > 0 {
			t.Errorf("%d %s, such as:\n%s", len(found), what, strings.Join(found[:min(3, len(found))], "\n"))
		}
	}
}

func TestControllerJudgeFindsViolations(t *testing.T) {
	begun := []journalLine{{lineBegin, "x", 1, 5, 10}}
	wrote := append(slices.Clone(begun), journalLine{lineEnd, "x", 1, 6, 20})
	for name, c := range map[string]struct {
		predecessor     []reconcileRecord
		at              time.Duration
		read            uint64
		overlaps, stale int
	}{
		"in order":         {reconcilesOf("a", wrote, nil, 0), 21, 6, 0, 0},
		"at once":          {reconcilesOf("a", wrote, nil, 0), 15, 5, 1, 0},
		"before the kill":  {reconcilesOf("a", begun, nil, 30), 25, 5, 1, 0},
		"during a pause":   {reconcilesOf("a", wrote, []timeSpan{{12, 18}}, 0), 15, 5, 0, 0},
		"another pause":    {reconcilesOf("a", wrote, []timeSpan{{2, 8}}, 0), 15, 5, 1, 0},
		"with a stale one": {reconcilesOf("a", wrote, nil, 0), 21, 5, 0, 1},
	} {
		successor := reconcilesOf("b", []journalLine{{lineBegin, "x", 2, c.read, c.at}, {lineEnd, "x", 2, c.read, 40}}, nil, 0)
		if v := judgeReconciles(append(c.predecessor, successor...)); len(v.overlaps) != c.overlaps || len(v.stale) != c.stale {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
