package gossip

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	// maxAddresses is how many addresses of one name are tried at a time.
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

// try joins the addresses of a seed that belong to no member. A name may stand for many members, this one among them.
// It fails if there are such addresses and the seed leads to no other member.
func (g *Gossip) try(ctx context.Context, seed string) error {
	addresses, err := g.resolve(ctx, seed)
	if err != nil {
		return err
	}
	before := g.roster.living()
	unknown, reached := unknownAddresses(addresses, g.network.advertise, before)
	errs := make([]error, len(unknown))
	var joining sync.WaitGroup
	for i, address := range unknown {
		joining.Go(func() { errs[i] = g.join(address.String()) })
	}
	joining.Wait()
	for _, err := range errs {
		if err != nil {
			g.counts.change(func(s *Stats) { s.JoinsFailed++ })
			continue
		}
		reached = true
		g.counts.change(func(s *Stats) { s.Joins++ })
	}
	if !reached {
		return errors.Join(errs...)
	}
	if slices.Contains(errs, nil) && len(g.roster.living()) > len(before) {
		g.options.Logger.Info("gossip joined", "seed", seed)
	}
	return nil
}

// unknownAddresses picks some addresses that belong to no member, and reports whether one belongs to another member.
func unknownAddresses(addresses []netip.AddrPort, self netip.AddrPort, members []Peer) (unknown []netip.AddrPort, known bool) {
	// A name with both IPv4 and IPv6 addresses lists each member twice.
	sameFamily := func(a netip.AddrPort) bool { return a.Addr().Is4() == self.Addr().Is4() }
	anyFamily := !slices.ContainsFunc(addresses, sameFamily)
	for _, a := range addresses {
		text := a.String()
		if slices.ContainsFunc(members, func(p Peer) bool { return p.Address == text }) {
			known = true
		} else if a != self && (anyFamily || sameFamily(a)) {
			unknown = append(unknown, a)
		}
	}
	rand.Shuffle(len(unknown), func(i, j int) { unknown[i], unknown[j] = unknown[j], unknown[i] })
	return unknown[:min(len(unknown), maxAddresses)], known
}
