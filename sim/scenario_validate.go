package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// Limits of what a scenario may request.
const (
	maxMembers     = 1_000
	maxScopes      = 20_000
	maxResources   = 64
	maxSubscribers = 64
	maxElectors    = 64
	maxFaults      = 256
	maxLength      = 24 * time.Hour
)

// fieldError is a problem with one field. The field is a path such as "faults[2].every".
type fieldError struct{ field, text string }

func (e *fieldError) Error() string { return e.field + ": " + e.text }

// validator collects fieldErrors.
type validator struct{ problems []error }

func (v *validator) require(ok bool, field, format string, args ...any) {
	if !ok {
		v.problems = append(v.problems, &fieldError{field, fmt.Sprintf(format, args...)})
	}
}

func (v *validator) count(field string, n, least, most int) {
	v.require(n >= least && n <= most, field, "%d; want %d to %d", n, least, most)
}

func (v *validator) duration(field string, d, least, most time.Duration) {
	v.require(d >= least && d <= most, field, "%v; want %v to %v", d, least, most)
}

// interval checks how often something happens, where 0 means never. Less than a millisecond would keep a run from
// advancing.
func (v *validator) interval(field string, d Duration) {
	v.require(d == 0 || d.D() >= ms && d.D() <= maxLength, field, "%v; want 0s, or %v to %v", d.D(), ms, maxLength)
}

// Validate reports every problem of a scenario.
func (s *Scenario) Validate() error { return errors.Join(s.problems()...) }

func (s *Scenario) problems() []error {
	var v validator
	s.validateSizes(&v)
	s.validateTimes(&v)
	s.validateMachines(&v)
	s.validateWorkload(&v)
	s.validateFaults(&v)
	s.validateCPU(&v)
	s.validateScript(&v)
	return v.problems
}

func (s *Scenario) validateSizes(v *validator) {
	v.count("replicas", s.Replicas, 1, core.MaxReplicas)
	v.count("spares", s.Spares, 0, 9-min(s.Replicas, 9))
	v.count("electors", s.Electors, 0, maxElectors)
	v.count("scopeQuota", s.ScopeQuota, 0, core.MaxScopes)
	v.count("guardMarks", s.GuardMarks, 0, core.MaxGuardScopes)
	v.require(s.FirstProtocol == 0 || s.FirstProtocol >= int(transition.OldProtocol) && s.FirstProtocol <= int(registry.ProtocolVersion), "firstProtocol",
		"protocol %d is not simulated; use %d to start with nodes of an old release, or leave the field out", s.FirstProtocol, transition.OldProtocol)
	v.count("members", s.Members, 1, maxMembers)
	v.count("scopes", s.Scopes, 1, maxScopes)
	v.count("twins", s.Twins, 0, max(s.Members-1, 0))
	v.count("zones", s.Zones, 0, core.MaxZones-1)
	v.count("resources", s.Resources, 1, maxResources)
	v.count("subscribers", s.Subscribers, 0, maxSubscribers)
	v.count("capacity", s.Capacity, 0, core.MaxLeads)
	v.count("formationMembers", s.FormationMembers, 0, core.MaxSessions)
	v.require(s.BootstrapFaults >= 0, "bootstrapFaults", "%d; want 0 or more", s.BootstrapFaults)
	v.require(s.ViewBytes >= 0, "viewBytes", "%d; want 0 or more", s.ViewBytes)
	l := s.Limits
	v.require(min(l.Sessions, l.Scopes, l.Replies, l.History, l.Leads, l.Elections, l.JobBytes, l.JobKeys, l.Batch) >= 0, "limits", "%+v; want no negative limit", l)
}

func (s *Scenario) validateTimes(v *validator) {
	v.duration("duration", s.Duration.D(), 1, maxLength)
	v.require(s.Quiet > 0 && s.Quiet <= s.Duration, "quiet", "%v; want more than 0 and at most the duration, %v", s.Quiet.D(), s.Duration.D())
	v.duration("ttl", s.TTL.D(), core.MinTTL, core.MaxTTL)
	for i, ttl := range s.TTLs {
		v.duration(fmt.Sprintf("ttls[%d]", i), ttl.D(), core.MinTTL, core.MaxTTL)
	}
	v.duration("patience", s.Patience.D(), ms, maxLength)
	v.interval("electionTimeout", s.ElectionTimeout)
	v.interval("collectInterval", s.CollectInterval)
	v.interval("minHeartbeatInterval", s.MinHeartbeatInterval)
	v.interval("heartbeatInterval", s.HeartbeatInterval)
}

func (s *Scenario) validateMachines(v *validator) {
	v.require(s.Clocks.MaxPPM >= 0 && s.Clocks.MaxPPM <= 900_000, "clocks.maxPPM", "%d; want 0 to 900000", s.Clocks.MaxPPM)
	n := &s.Network
	v.count("network.loss", n.Loss, 0, 1000)
	v.count("network.duplicate", n.Duplicate, 0, 1000)
	v.count("network.late", n.Late, 0, 1000)
	v.duration("network.delayMax", n.DelayMax, 1, time.Hour)
	v.require(n.DelayMin >= 0 && n.DelayMin <= n.DelayMax, "network.delayMin", "%v; want 0 to delayMax, %v", n.DelayMin, n.DelayMax)
	if n.Late > 0 {
		v.duration("network.lateMax", n.LateMax, 1, maxLength)
	}
	v.duration("far", s.Far.D(), 0, time.Minute)
	v.duration("syncMax", s.SyncMax.D(), 1, time.Hour)
	v.require(s.SyncMin >= 0 && s.SyncMin <= s.SyncMax, "syncMin", "%v; want 0 to syncMax, %v", s.SyncMin.D(), s.SyncMax.D())
	v.duration("store.serveMax", s.Store.ServeMax.D(), 0, time.Hour)
	v.duration("store.serveMin", s.Store.ServeMin.D(), 0, s.Store.ServeMax.D())
	v.interval("gossip.every", s.Gossip.Every)
	v.duration("gossip.late", s.Gossip.Late.D(), 0, maxLength)
}

func (s *Scenario) validateWorkload(v *validator) {
	w := &s.Workload
	v.duration("workload.openMax", w.OpenMax.D(), 0, maxLength)
	for _, f := range []struct {
		name  string
		every Duration
	}{
		{"effect", w.EffectEvery}, {"resign", w.ResignEvery}, {"close", w.CloseEvery}, {"transfer", w.TransferEvery},
		{"cancel", w.CancelEvery}, {"cordon", w.CordonEvery}, {"retire", w.RetireEvery}, {"read", w.ReadEvery},
		{"evict", w.EvictEvery}, {"greed", w.GreedEvery}, {"nodes", w.NodesEvery}, {"run", w.RunEvery}, {"take", w.TakeEvery},
		{"demand", w.DemandEvery}, {"refused", w.RefusedEvery}, {"upgrade", w.UpgradeEvery},
		{"process", w.ProcessEvery}, {"assign", w.AssignEvery}, {"zone", w.ZoneEvery}, {"park", w.ParkEvery}, {"shutdown", w.ShutdownEvery},
	} {
		v.interval("workload."+f.name+"Every", f.every)
	}
	v.duration("workload.finishMax", w.FinishMax.D(), 0, maxLength)
	v.duration("workload.withinMax", w.WithinMax.D(), 0, maxLength)
	v.require(w.StuckOneIn >= 0, "workload.stuckOneIn", "%d; want 0 or more", w.StuckOneIn)
	v.require(w.ZoneEvery == 0 || s.Zones != 0, "workload.zoneEvery", "needs members in zones; set zones")
	v.require(s.Spares == 0 || w.NodesEvery != 0, "workload.nodesEvery", "want more than 0 when there are spares")
}

func (s *Scenario) validateFaults(v *validator) {
	v.count("faults", len(s.Faults), 0, maxFaults)
	names := Faults()
	for i, f := range s.Faults[:min(len(s.Faults), maxFaults)] {
		field := fmt.Sprintf("faults[%d].", i)
		v.require(slices.Contains(names, f.Fault), field+"fault", "no fault is named %q; list the faults with simrun scenarios --faults", f.Fault)
		v.require(s.Gossip.Every > 0 || !strings.HasPrefix(f.Fault, "gossip-"), field+"fault", "%s needs gossip; set gossip.every", f.Fault)
		v.duration(field+"every", f.Every.D(), ms, maxLength)
		v.duration(field+"min", f.Min.D(), 0, maxLength)
		v.require(f.Max >= f.Min && f.Max.D() <= maxLength, field+"max", "%v; want min (%v) to %v", f.Max.D(), f.Min.D(), maxLength)
	}
}
