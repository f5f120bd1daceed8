package health

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// cramped is a registry with little room for jobs. Its watch looks only when it is asked, so that weeks pass quickly.
type cramped struct {
	*watched
	keys int
	// lost has when each job last lost a recent key, as a comparison of the states around each command shows.
	lost map[string]time.Time
}

func withRoom(t *testing.T, limits registry.Limits, test func(*cramped)) {
	synctest.Test(t, func(t *testing.T) {
		w := &watched{t: t, watch: &Watch{}, registry: registry.New(0), status: replica.Status{Ready: true, RaftTerm: 1}}
		w.registry.Limit(1<<20, limits)
		w.play(fmt.Sprint("bootstrap; activate version=", registry.ProtocolVersion, "; open m"))
		c := &cramped{watched: w, lost: map[string]time.Time{}}
		c.warned(w.watch)
		test(c)
	})
}

// run runs a new named key of a job, or the current period if there is a length. It returns the key.
func (c *cramped) run(scope string, length time.Duration) string {
	c.keys++
	key, period := fmt.Sprint("k", c.keys), ""
	if length > 0 {
		start := time.Now().UTC().Truncate(length)
		key, period = start.Format(time.RFC3339), fmt.Sprintf(" period=%v schedule=%v start=%d", length, length, start.Unix())
	}
	if c.registry.JobHistory(scope).Knows(key, &logpb.Period{Schedule: length.String()}) {
		return key
	}
	before := slices.Clone(c.registry.State().Jobs)
	c.apply("stand 1 declare=1 scope=" + scope)
	token, _ := c.registry.Token(scope)
	c.play(fmt.Sprintf("withdraw 1 scope=%s; begin 1 %[1]s %d %s%s; finish 1 %[1]s %[2]d", scope, token.Fence, key, period))
	for _, job := range before {
		for _, k := range job.Keys {
			current := k.Period == nil || time.Since(time.Unix(k.Period.StartS, 0)) < time.Duration(k.PeriodNs)
			if current && time.Since(time.Unix(k.WallS, 0)) <= recentKey && !c.registry.JobHistory(job.Scope).Knows(k.Key, k.Period) {
				c.lost[job.Scope] = time.Now()
			}
		}
	}
	return key
}

func (c *cramped) findings(watch *Watch) []*controlpb.Finding {
	look := watch.Look(c.registry, c.status)
	return slices.DeleteFunc(look.Findings("n", 1000), func(f *controlpb.Finding) bool { return f.Code != string(JobKeysForgotten) })
}

// warned lists the subjects of the warning, with a question mark if the watch is not sure.
func (c *cramped) warned(watch *Watch) string {
	var all []string
	for _, f := range c.findings(watch) {
		if strings.Contains(f.What, "may be") {
			f.Subject += "?"
		}
		all = append(all, f.Subject)
	}
	return strings.Join(slices.Sorted(slices.Values(all)), " ")
}

func (c *cramped) want(withPast, without string) {
	c.t.Helper()
	if got, fresh := c.warned(c.watch), c.warned(&Watch{}); got != withPast || fresh != without {
		c.t.Fatalf("at %v, the watch warns of %q and a new one of %q; want %q and %q", time.Now(), got, fresh, withPast, without)
	}
}

func TestAJobThatExceedsItsOwnLimitWarnsForADay(t *testing.T) {
	for history, without := range map[int]string{0: "a", 8: "a?"} {
		withRoom(t, registry.Limits{JobKeys: 16, History: history}, func(c *cramped) {
			for range 16 {
				c.run("a", 0)
			}
			c.want("", "")
			time.Sleep(6 * 24 * time.Hour)
			c.run("a", 0)
			c.want("a", without)
			time.Sleep(24*time.Hour - time.Second)
			c.want("a", without)
			time.Sleep(time.Second)
			c.want("", "")
		})
	}
}

func TestKeysThatAreOlderThanAWeekRaiseNothing(t *testing.T) {
	for _, history := range []int{0, 8} {
		withRoom(t, registry.Limits{JobKeys: 16, History: history}, func(c *cramped) {
			for range 40 {
				c.run("a", 0)
				c.want("", "")
				time.Sleep(24 * time.Hour)
			}
			if c.registry.JobHistory("a").Forgotten() == 0 {
				t.Error("no key was forgotten")
			}
		})
	}
}

func TestAWholeHistoryWarnsIfItsKeysCanRunAgain(t *testing.T) {
	for name, s := range map[string]struct {
		length, age time.Duration
		operator    bool
		want        string
	}{
		"a named key":              {age: time.Hour, want: "job/first"},
		"an old named key":         {age: recentKey + time.Second},
		"the current period":       {length: 24 * time.Hour, age: time.Hour, want: "job/first"},
		"a period that is over":    {length: time.Hour, age: time.Hour},
		"a key that was forgotten": {age: time.Hour, operator: true},
	} {
		t.Run(name, func(t *testing.T) {
			withRoom(t, registry.Limits{JobBytes: 3500}, func(c *cramped) {
				if key := c.run("job/first", s.length); s.operator {
					c.apply("forget-key job/first key=" + key)
				}
				c.want("", "")
				time.Sleep(s.age)
				for i, known := 0, true; known; i++ {
					c.run(fmt.Sprint("job/", i), s.length)
					_, known = c.registry.Job("job/first")
				}
				c.want(s.want, s.want)
			})
		})
	}
}

func TestALossOutlastsItsRecord(t *testing.T) {
	withRoom(t, registry.Limits{JobKeys: 16, JobBytes: 3500, History: 16}, func(c *cramped) {
		c.run("job/first", 0)
		c.want("", "")
		for i := 0; len(c.lost) == 0; i++ {
			c.run(fmt.Sprint("job/", i), 0)
			c.warned(c.watch)
		}
		for range 16 {
			c.play("declare x; retire x")
			c.warned(c.watch)
		}
		c.want("job/first", "?")
		time.Sleep(24*time.Hour + time.Second)
		c.want("", "")
	})
}

func TestAFloodOfLossesNamesFewJobs(t *testing.T) {
	withRoom(t, registry.Limits{JobBytes: 3500}, func(c *cramped) {
		for i := range maxLosses + 100 {
			c.run(fmt.Sprint("job/", i), 0)
		}
		found := c.findings(c.watch)
		if len(found) != namedLosses+1 || found[namedLosses].Count != maxLosses-namedLosses || len(c.watch.forgotten.losses) != maxLosses+1 {
			t.Errorf("got %d findings, the last being %v, and the watch remembers %d", len(found), found[len(found)-1], len(c.watch.forgotten.losses))
		}
	})
}

// A watch names exactly the jobs that have lost a recent key in the last day. A reader without a past does too while the history
// is complete, and otherwise is never wrongly certain.
func TestTheWarningMatchesTheLostKeys(t *testing.T) {
	reasons, warnings := map[string]int{}, 0
	for seed := range uint64(24) {
		r := rand.New(rand.NewPCG(seed, 0))
		limits := registry.Limits{JobKeys: 16, JobBytes: 3200 + r.IntN(1200), History: 60 * r.IntN(2)}
		withRoom(t, limits, func(c *cramped) {
			pause := []time.Duration{time.Hour, 12 * time.Hour, 60 * time.Hour}[r.IntN(3)]
			for range 60 {
				for range 1 + r.IntN(4) {
					n := r.IntN(1 + r.IntN(14))
					c.run(fmt.Sprint("job/", n), []time.Duration{0, 0, time.Hour, 24 * time.Hour}[n%4])
				}
				maps.DeleteFunc(c.lost, func(_ string, at time.Time) bool { return time.Since(at) >= 24*time.Hour })
				want := strings.Join(slices.Sorted(maps.Keys(c.lost)), " ")
				got, fresh := c.warned(c.watch), c.warned(&Watch{})
				wrong := slices.ContainsFunc(strings.Fields(fresh), func(s string) bool { return !strings.HasSuffix(s, "?") && c.lost[s].IsZero() })
				if got != want || wrong || limits.History == 0 && fresh != want {
					t.Fatalf("seed %d: the watch warns of %q and a new one of %q, want %q", seed, got, fresh, want)
				}
				warnings += len(c.lost)
				time.Sleep(time.Duration(1+r.Int64N(int64(pause/time.Second))) * time.Second)
			}
			for _, record := range c.registry.History().Records() {
				reasons[record.Reason]++
			}
		})
	}
	if warnings == 0 || reasons[core.ReasonHistoryShortened] == 0 || reasons[core.ReasonHistoryForgotten] == 0 {
		t.Errorf("the runs had %d warnings, and the records %v", warnings, reasons)
	}
}
