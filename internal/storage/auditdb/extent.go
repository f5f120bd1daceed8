package auditdb

import (
	"cmp"
	"math"
	"slices"
)

// Extent says which records a trail holds.
type Extent struct {
	// First and Last are the sequence numbers at which the trail begins and ends. Both are 0 if it is empty.
	First, Last uint64
	// Gaps are the missing ranges between First and Last, in ascending order. After damage, a gap may include First
	// or Last. The slice must not be modified.
	Gaps []Gap
}

// Gap is a range of missing records. It includes First and Last.
type Gap struct{ First, Last uint64 }

// Missing returns the number of records in gaps.
func (e Extent) Missing() (n uint64) {
	for _, g := range e.Gaps {
		n += g.Last - g.First + 1
	}
	return n
}

// absent returns the ranges from first to last that are not stored, including those outside the extent.
func (e Extent) absent(first, last uint64) (ranges []Gap) {
	all := []Gap{{1, math.MaxUint64}}
	if e.Last != 0 {
		all = slices.Concat([]Gap{{1, e.First - 1}}, e.Gaps, []Gap{{e.Last + 1, math.MaxUint64}})
	}
	for _, g := range all {
		switch g = (Gap{max(g.First, first), min(g.Last, last)}); {
		case g.First > g.Last:
		case len(ranges) > 0 && ranges[len(ranges)-1].Last+1 == g.First:
			ranges[len(ranges)-1].Last = g.Last
		default:
			ranges = append(ranges, g)
		}
	}
	return ranges
}

// nearest returns the first stored record from seq on, in the given direction, or 0 if there is none.
func (e Extent) nearest(seq uint64, backwards bool) uint64 {
	if backwards {
		seq = min(seq, e.Last)
	} else {
		seq = max(seq, e.First)
	}
	i, _ := slices.BinarySearchFunc(e.Gaps, seq, func(g Gap, seq uint64) int { return cmp.Compare(g.Last, seq) })
	if i < len(e.Gaps) && e.Gaps[i].First <= seq {
		if seq = e.Gaps[i].Last + 1; backwards {
			seq = e.Gaps[i].First - 1
		}
	}
	if seq < e.First || seq > e.Last {
		return 0
	}
	return seq
}

func (e Extent) holds(seq uint64) bool { return seq != 0 && e.nearest(seq, false) == seq }

// with returns the extent after the records from first to last were stored.
func (e Extent) with(first, last uint64) Extent {
	next := Extent{First: min(cmp.Or(e.First, first), first), Last: max(e.Last, last)}
	next.Gaps = append(e.absent(next.First, first-1), e.absent(last+1, next.Last)...)
	return next
}

// from returns the extent after the records before seq were dropped. It begins with a stored record.
func (e Extent) from(seq uint64) Extent {
	if seq = e.nearest(seq, false); seq == 0 {
		return Extent{}
	}
	return Extent{seq, e.Last, e.absent(seq, e.Last)}
}

// lost returns the extent after all records were lost.
func (e Extent) lost() Extent {
	if e.Last != 0 {
		e.Gaps = []Gap{{e.First, e.Last}}
	}
	return e
}
