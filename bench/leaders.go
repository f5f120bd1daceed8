package main

import (
	"fmt"
	"slices"
	"time"
)

// leaders are members that lead a scope each, and should go on with that whatever a row does.
type leaders struct {
	bench   *bench
	cluster cluster
	ttl     time.Duration
	members []member
	stands  []*standing
	leading []*standing // when they were looked at last
}

func newLeaders(b *bench, c cluster, ttl time.Duration, n int) *leaders {
	l := &leaders{bench: b, cluster: c, ttl: ttl}
	l.grow(n)
	return l
}

// grow makes n of them.
func (l *leaders) grow(n int) {
	l.members = append(l.members, make([]member, n-len(l.members))...)
	l.stands = append(l.stands, make([]*standing, n-len(l.stands))...)
	l.refresh()
}

// refresh replaces those that were deposed.
func (l *leaders) refresh() {
	each(len(l.stands), 16, func(i int) {
		if l.stands[i] != nil {
			if l.stands[i].deposed.Load() == 0 {
				return
			}
			l.members[i].close()
		}
		id := fmt.Sprintf("leader-%v-%d", l.ttl, i)
		l.members[i] = l.bench.join(l.cluster, id, l.ttl)
		l.stands[i] = l.members[i].stand(id, newActs(1))
		next("a leader", l.stands[i].acts[0])
	})
}

// look notes who leads just before something happens.
func (l *leaders) look() {
	l.leading = nil
	for _, s := range l.stands {
		if s.deposed.Load() == 0 {
			l.leading = append(l.leading, s)
		}
	}
}

// deposed is how many of those lost their scope since then, in percent. Nothing: none led.
func (l *leaders) deposed() []float64 {
	if len(l.leading) == 0 {
		return nil
	}
	n := 0
	for _, s := range l.leading {
		if s.deposed.Load() > 0 {
			n++
		}
	}
	l.explain(l.leading)
	return []float64{float64(n) * 100 / float64(len(l.leading))}
}

// explain remarks on the state of the machine during the first lease that one of these leaders has lost.
func (l *leaders) explain(stands []*standing) {
	var losses []time.Time
	for _, s := range stands {
		if at := s.lostAt.Load(); at != nil {
			losses = append(losses, *at)
		}
	}
	if b := l.bench; len(losses) > 0 && b.machine != nil {
		first := slices.MinFunc(losses, time.Time.Compare)
		b.report.remark(b.report.row, fmt.Sprintf("%d leaders lost a lease of %v, during which %s", len(losses), l.ttl, b.machine.between(first.Add(-l.ttl), first)))
	}
}
