package service

import (
	"context"
	"math"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/monitor/load"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// newMeter returns nil in direct mode, where a copy serves only itself.
func (s *Server) newMeter() *load.Meter {
	if s.o.Cluster == core.DirectCluster {
		return nil
	}
	return load.NewMeter(func(id core.SessionID) load.Session {
		st := s.session(id)
		return load.Session{TTL: st.status.TTL, Withheld: !st.live || st.status.Insisted, Stale: st.doubt != nil}
	})
}

// endingWaits extends the function that runs when a session leaves its stream.
func (s *Server) endingWaits(id core.SessionID, release func()) func() {
	return func() {
		s.meter.Abandoned(id, math.MaxUint64)
		release()
	}
}

// Load reports the waits of renewals, and the bulk work.
func (s *Server) Load() load.Report { return s.meter.Report(s.queue.Stats()) }

func (s *Server) loadProto(ctx context.Context) *controlpb.NodeLoad {
	if s.meter == nil {
		return nil
	}
	r := s.Load()
	p := &controlpb.NodeLoad{
		Renewals: uint32(r.Recent.Count), LateRenewals: uint32(r.Recent.Late), LeasesAtRisk: r.Recent.AtRisk,
		MeanRenewalWait: durationpb.New(r.Recent.Mean), LongestRenewalWait: durationpb.New(r.Recent.Longest),
	}
	s.o.Source.View(func(_ *registry.Registry, status replica.Status) { p.Lagging = status.Lagging })
	for _, c := range r.Classes {
		p.Queues = append(p.Queues, &controlpb.BulkQueue{Name: c.Class.String(), Waiting: uint32(c.Waiting), Dropped: c.Dropped})
	}
	if !access.CallerFrom(ctx).Anonymous {
		for _, c := range r.Callers {
			p.Callers = append(p.Callers, &controlpb.BusyCaller{Name: c.Name, BusyPercent: uint32(math.Round(100 * c.Seats))})
		}
	}
	return p
}
