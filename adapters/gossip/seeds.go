package gossip

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/internal/backoff"
)

const (
	// maxAddresses is how many addresses of one name are tried.
	maxAddresses = 8
	// A seed that cannot be joined is tried again after pauses that double. One that is a member
	// is looked at again after the longest.
	firstPause = 100 * time.Millisecond
	longPause  = 5 * time.Second
	// A node that has just started exchanges everything with a few others, after pauses
	// that double from the first of these to the last.
	settleFirst = 500 * time.Millisecond
	settleLast  = 4 * time.Second
	// patience is how long a seed may be away before that is worth a line.
	patience = 5 * time.Second
)

// follow joins one seed whenever it is no member, until ctx ends: one that comes up later, and one
// that a long partition made both sides forget.
func (g *Gossip) follow(ctx context.Context, seed string) {
	failures, good, said := 0, time.Now(), false
	for ctx.Err() == nil {
		wait := longPause
		if err := g.try(ctx, seed); err == nil {
			failures, good, said = 0, time.Now(), false
		} else {
			failures++
			wait = backoff.Policy{First: firstPause, Max: longPause}.Delay(failures)
			if !said && ctx.Err() == nil && time.Since(good) >= patience {
				g.options.Logger.Warn("cannot join a gossip seed; retrying", "seed", seed, "for", time.Since(good), "error", strings.Join(strings.Fields(err.Error()), " "))
				said = true
			}
		}
		sleep(ctx, wait/2+rand.N(wait))
	}
}

// settle exchanges everything with others for a while. Where many start at the same time
// the message of one passes by another that is not known yet, and full exchanges are rare
// later on.
func (g *Gossip) settle(ctx context.Context) {
	for pause := settleFirst; pause <= settleLast && sleep(ctx, pause/2+rand.N(pause)); pause *= 2 {
		if others := g.roster.living(); len(others) > 0 {
			_ = g.join(others[rand.N(len(others))].Address) // another one follows
		}
	}
}

// try joins a seed unless it is a member, or this node.
func (g *Gossip) try(ctx context.Context, seed string) error {
	addresses, err := resolve(ctx, seed)
	if err != nil {
		return err
	}
	isSeed := func(p Peer) bool { return slices.Contains(addresses, p.Address) }
	if slices.Contains(addresses, g.Address()) || slices.ContainsFunc(g.roster.living(), isSeed) {
		return nil
	}
	for _, a := range addresses {
		e := g.join(a)
		if e == nil {
			g.counts.change(func(s *Stats) { s.Joins++ })
			g.options.Logger.Info("gossip joined", "seed", seed)
			return nil
		}
		g.counts.change(func(s *Stats) { s.JoinsFailed++ })
		err = errors.Join(err, e)
	}
	return err
}

// resolve returns the addresses behind host:port.
func resolve(ctx context.Context, seed string) (addresses []string, err error) {
	host, port, err := net.SplitHostPort(seed)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, streamTimeout)
	defer cancel()
	found, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	for _, a := range found[:min(len(found), maxAddresses)] {
		addresses = append(addresses, net.JoinHostPort(a.String(), port))
	}
	return addresses, err
}
