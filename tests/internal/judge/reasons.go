package judge

import (
	"cmp"
	"slices"
	"time"
)

// rivals returns the other calls for the scope of c.
func (h History) rivals(c Call) []Call {
	return h.callsWhere(func(o Call) bool { return o.Scope == c.Scope && o.ID != c.ID })
}

func (h History) callsOfKey(c Call) []Call {
	return h.callsWhere(func(o Call) bool { return o.Scope == c.Scope && o.Key == c.Key })
}

func (h History) callsWhere(match func(Call) bool) (calls []Call) {
	for _, c := range h.Calls {
		if match(c) {
			calls = append(calls, c)
		}
	}
	return calls
}

func (h History) key(c Call) Key {
	for _, k := range h.Keys {
		if k.Scope == c.Scope && k.Key == c.Key {
			return k
		}
	}
	return Key{}
}

func (f Fault) concerns(c Call) bool { return f.Scope == "" || f.Scope == c.Scope }

// faults returns when faults of some kinds applied to c. An outage includes the recovery from it.
func (h History) faults(c Call, kinds ...Kind) (spans []span) {
	after := map[Kind]time.Duration{Down: recovery, Silent: recovery, Forgotten: recovery}
	for _, f := range h.Faults {
		if f.concerns(c) && (slices.Contains(kinds, f.Kind) || f.Kind == Forgotten && slices.Contains(kinds, Silent)) {
			spans = append(spans, span{f.From, f.To + after[f.Kind]})
		}
	}
	return spans
}

// abandoned returns when the scope of c may have belonged to a process that ended without a chance to release it.
func (h History) abandoned(c Call) (spans []span) {
	for _, o := range h.rivals(c) {
		gone := min(o.Killed, o.Exited)
		cutOff := touches(h.life(o), h.faults(o, Down, Silent)) || o.Due <= o.Returned && o.stalledAtEnd()
		if gone != Never && gone < o.Returned+soon && (gone == o.Killed || cutOff) {
			spans = append(spans, span{h.life(o).to, max(gone, c.Called) + recovery})
		}
	}
	return spans
}

// obstacles returns when something other than a live call may have kept c from its scope.
func (h History) obstacles(c Call) []span {
	return append(h.faults(c, Down, Silent, Overload, Cordon, Drain), h.abandoned(c)...)
}

// returnBy returns when a call must have stopped waiting for the registry, if its time was up at due.
func (h History) returnBy(c Call, due Time) Time {
	if c.Command && c.Signalled && c.TTL > shortTTL {
		return due + prompt + c.travel()
	}
	if !c.TimedOut {
		return due + prompt
	}
	due += c.SlowStart
	by := due + c.Overtime()
	if touches(span{due, due + prompt}, h.faults(c, Down, Silent)) { // a registry that recovers may be slow
		by = due + overtime + jitter
	}
	for _, f := range h.Faults {
		if noticed := max(due, f.From) + prompt; (f.Kind == Down || f.Kind == Silent) && noticed <= f.To {
			by = min(by, noticed)
		}
	}
	return by
}

// hadAnswers reports whether a call has timed out on a far registry, which neither a fault nor the machine made look silent.
func (h History) hadAnswers(c Call) bool {
	return c.TimedOut && c.RoundTrip > 0 && c.Returned != Never && !c.stalledAtEnd() && !touches(h.life(c), h.obstacles(c))
}

// stalledAtEnd reports whether the machine may have used up the time for which an ending call waits for an answer.
func (c Call) stalledAtEnd() bool {
	if c.TimedOut && c.RoundTrip > 0 {
		return c.RoundTrip+c.Stalled > silence
	}
	return c.Stalled > jitter
}

// stoppedAtStart reports whether a command may have been started, but lost its lease before it could say so.
func (h History) stoppedAtStart(c Call) bool {
	return c.Command && touches(h.life(c), h.faults(c, Drain, Overload))
}

func touches(s span, others []span) bool { return slices.ContainsFunc(others, s.overlaps) }

// unexplained returns the length of the first part of a call's wait that has no obstacle and is too long, or 0.
func (h History) unexplained(c Call, obstacles []span) time.Duration {
	wait := h.wait(c)
	slices.SortFunc(obstacles, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	free, allowed := wait.from, soon
	for _, o := range append(obstacles, span{Never, Never}) {
		if gap := min(o.from, wait.to) - free; gap > allowed+c.travel() {
			return gap
		}
		if o.to > free {
			free, allowed = o.to, soon+polling
		}
	}
	return 0
}
