package registry

import (
	"slices"

	"github.com/omnirelay/leadership/core/internal/placement"
)

// An election may need the grades of all workers, and changes only that of its winner. So the elections of one list of vacancies
// share them. That changes no result, but without it their cost would be the number of shards times that of workers.

// gradeList holds what is known about the workers of a roster for one kind of shard, in the roster's order. The second grade of a worker
// applies if it may be a restart of the shard's leader.
type gradeList [][2]placement.Grade

// gradedShard is what a grade depends on, unless the worker is the shard's former owner.
type gradedShard struct {
	set   string
	facts placement.Shard
}

type gradeBook struct {
	shard  gradedShard
	grades gradeList
}

// gradesFor returns the shared grades, or nil if the roster keeps none.
func (r *roster) gradesFor(shard gradedShard) gradeList {
	if !r.keepsGrades {
		return nil
	}
	at := slices.IndexFunc(r.books, func(b gradeBook) bool { return b.shard == shard })
	if at < 0 {
		r.books = slices.DeleteFunc(r.books, func(b gradeBook) bool { return b.shard.set != shard.set })
		at, r.books = len(r.books), append(r.books, gradeBook{shard, make(gradeList, len(r.sessions))})
	}
	return r.books[at].grades
}

// keepGrades starts or ends the sharing. Meanwhile, workers may change only by elections, which must be reported to regrade.
func (r *roster) keepGrades(keep bool) { r.keepsGrades, r.books = keep, nil }

func (r *roster) regrade(g *Registry, winner *session) {
	if len(g.owners[winner.owner]) > 1 && winner.shards == 1 { // its namesakes may now wait for its shards
		r.books = nil
	}
	if at, listed := slices.BinarySearch(r.ids, winner.Id); listed {
		for _, b := range r.books {
			b.grades[at] = [2]placement.Grade{}
		}
	}
}

func (p *pool) Grade(i int, shard *placement.Shard) placement.Grade {
	s := p.roster.sessions[i]
	if p.grades == nil || p.scope.ownedBy(s) {
		return p.worker(s).Grade(*shard)
	}
	known := &p.grades[i][0]
	if p.restarts != nil && p.restarts(s) {
		known = &p.grades[i][1]
	}
	if *known == (placement.Grade{}) {
		*known = p.worker(s).Grade(*shard)
	}
	return *known
}

func (p *pool) skips(s *session) bool {
	if at, listed := slices.BinarySearch(p.roster.ids, s.Id); listed {
		return p.Skips(p.Grade(at, &p.Shard))
	}
	return p.Skips(p.worker(s).Grade(p.Shard))
}
