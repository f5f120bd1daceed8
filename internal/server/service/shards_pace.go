package service

import (
	"context"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
)

// declarationPace lets one large declaration of shards through at a time, in the order of their arrival. A rest follows each, as it
// follows a batch of elections; see [core.RestAfter]. A busy cluster therefore gets fewer, and a distant one does not.
type declarationPace struct {
	mu        sync.Mutex
	turn      chan struct{} // holds a token during a declaration and its rest
	roundTrip time.Duration // of the quickest linearizable read
}

// commitTrips is how many such round trips a commit may take.
const commitTrips = 3

// await waits for a turn, and returns false if ctx ends first. read is how long the caller's linearizable read took.
func (p *declarationPace) await(ctx context.Context, read time.Duration) (done func(), ok bool) {
	p.mu.Lock()
	if p.turn == nil {
		p.turn, p.roundTrip = make(chan struct{}, 1), read
	}
	p.roundTrip = min(p.roundTrip, read)
	idle := commitTrips * p.roundTrip
	p.mu.Unlock()
	select {
	case p.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, false
	}
	began := time.Now()
	return func() {
		time.AfterFunc(min(core.RestAfter(time.Since(began)-idle, 0), declareFor), func() { <-p.turn })
	}, true
}
