package copies

import (
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// earlyExpiry is a job's session that a copy whose clock is ten minutes ahead expires five seconds after its opening.
type earlyExpiry struct {
	*World
	session *logpb.Session
	end     *entry
}

func newEarlyExpiry() earlyExpiry {
	w := New(Options{})
	w.Now = int64(time.Hour)
	s := &logpb.Session{Id: 7, MemberId: "job", TtlNs: int64(200 * sec), Noted: true, ResponsiveSinceNs: w.Wall()}
	before := &entry{at: w.Now, state: transition.StateOf(registry.New(0))}
	before.state.JumpedTo = 7
	w.noteRenewal(w.primary, 7, 0)
	w.Now += int64(5 * sec)
	w.primary.end = &entry{parent: before, jump: before, wallNs: w.Wall() + int64(10*time.Minute)}
	return earlyExpiry{w, s, w.primary.end}
}

func (x earlyExpiry) expire() {
	x.checkDecision(x.primary, x.session, logpb.KeeperDecision_KIND_EXPIRE)
}

func TestOneClockMayEndOnlyAJobThatNeverHadALease(t *testing.T) {
	const early, acted = "expired 5s after", "has acted"
	for name, c := range map[string]struct {
		change func(earlyExpiry)
		want   string
	}{
		"never renewed":          {func(earlyExpiry) {}, ""},
		"renewed after the mark": {func(x earlyExpiry) { x.noteRenewal(x.primary, 7, 1) }, ""},
		"renewed":                {func(x earlyExpiry) { x.primary.renewals[7] = renewal{1, 1} }, early},
		"not marked":             {func(x earlyExpiry) { x.session.Noted = false }, early},
		"older than the jump":    {func(x earlyExpiry) { x.end.parent.state.JumpedTo = 8 }, early},
		"a service":              {func(x earlyExpiry) { x.session.TtlNs = int64(30 * sec) }, early},
		"young by every clock":   {func(x earlyExpiry) { x.end.wallNs, x.end.jump.at = x.Wall(), 0 }, early},
		"acts before":            {func(x earlyExpiry) { x.noteActing("job", 7) }, acted},
		"acts afterwards":        {func(x earlyExpiry) { x.expire(); x.noteActing("job", 7) }, acted},
	} {
		x := newEarlyExpiry()
		if c.change(x); x.result.Probes[ProbeExpiry] == 0 {
			x.expire()
		}
		if got := x.result.Violations; (len(got) == 0) != (c.want == "") || len(got) > 0 && !strings.Contains(got[0].Text, c.want) {
			t.Errorf("%s: got %v, want %q", name, got, c.want)
		}
	}
}
