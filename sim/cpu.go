package sim

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// CPU gives each node a budget of CPU time. The scenario is then a sharded service that must recover from several
// bursts of work in turn. Its members are workers, its scopes are shards, and it has no other faults or clients.
type CPU struct {
	// Millicores is the budget in thousandths of a core. With 0, work takes no time.
	Millicores int
	// SlowMillicores is the budget of SlowFollowers nodes, and of the first registrar if SlowRegistrar is set.
	SlowMillicores int
	SlowFollowers  int
	SlowRegistrar  bool
	// Routing makes every worker follow the routes of all shards.
	Routing bool
	// CalmWithin is how long a recovery may take.
	CalmWithin Duration
	// KeepsLeases also requires that the death of some workers costs no other worker its lease.
	KeepsLeases bool
}

const maxMillicores = 64_000

func (c CPU) limited() bool { return c.Millicores > 0 }

// The costs come from CPU profiles of three nodes with default settings on a 2.0 GHz Xeon. Change them only after a new profile.
const (
	// On the loop of every node.
	costElection    = 17 * time.Microsecond
	costCandidate   = 66 * time.Nanosecond // of each session in an election
	costExpiry      = 8 * time.Microsecond
	costDeclaration = 40 * time.Microsecond
	costRecord      = 3 * time.Microsecond
	costOpenSession = 150 * time.Microsecond
	costCommand     = 30 * time.Microsecond

	// Beside the loop of every node, for each record.
	costLogLine = 8 * time.Microsecond
	costAudit   = 5 * time.Microsecond

	// On the node that serves the member.
	costHandshake = 2700 * time.Microsecond
	costAttach    = 400 * time.Microsecond
	costMessage   = 125 * time.Microsecond // half of a renewal, or of a command and its reply
	costView      = 60 * time.Microsecond
	costGrant     = 8 * time.Microsecond
	costRoutes    = 70 * time.Microsecond // one message to a router

	garbagePercent = 13
)

func withGarbage(cost time.Duration) time.Duration { return cost * (100 + garbagePercent) / 100 }

func costOfRecord(r *core.Record, sessions int) time.Duration {
	switch k := core.EventKind(r.Kind); {
	case k == core.EventElected:
		return costRecord + costElection + time.Duration(sessions)*costCandidate
	case k == core.EventScopeDeclared:
		return costRecord + costDeclaration
	case k.EndsLeadership():
		return costRecord + costExpiry
	}
	return costRecord
}

func costOfSending(m core.ReplicaMessage) time.Duration {
	if m.View != nil {
		return costView + time.Duration(len(m.View.Grants))*costGrant
	}
	return costMessage
}

// idleMillicores returns what renewals and heartbeats cost all nodes together.
func (s *Scenario) idleMillicores() int {
	each := time.Duration(float64(2*costMessage) / core.KeepaliveInterval(s.TTL.D()).Seconds())
	if s.CPU.Routing {
		each += time.Duration(float64(costRoutes) / routeHeartbeat.Seconds())
	}
	return int(withGarbage(each*time.Duration(s.Members)) / ms)
}

func (s *Scenario) validateCPU(v *validator) {
	v.count("cpu.millicores", s.CPU.Millicores, 0, maxMillicores)
	v.count("cpu.slowFollowers", s.CPU.SlowFollowers, 0, max(s.Replicas-1, 0))
	if c := s.CPU; c.SlowFollowers > 0 || c.SlowRegistrar {
		v.require(c.SlowMillicores > 0 && c.SlowMillicores <= c.Millicores, "cpu.slowMillicores", "%d; want at least 1, and at most cpu.millicores", c.SlowMillicores)
	} else {
		v.require(c.SlowMillicores == 0, "cpu.slowMillicores", "no node has this budget; set cpu.slowFollowers or cpu.slowRegistrar")
	}
	if !s.CPU.limited() {
		return
	}
	v.duration("cpu.calmWithin", s.CPU.CalmWithin.D(), sec, time.Hour)
	v.require(len(s.Faults) == 0, "faults", "a scenario with cpu.millicores has its own faults; remove these")
	if len(v.problems) == 0 {
		idle := s.idleMillicores() / max(s.Replicas-1, 1)
		v.require(s.CPU.Millicores > idle, "cpu.millicores", "%d; want more than the %d that an idle node needs while another is down", s.CPU.Millicores, idle)
	}
}

// onlyWorkers removes what a scenario with a CPU budget does not have. Recovery replaces the other liveness properties, whose
// bounds leave no time for work.
func (s *Scenario) onlyWorkers() {
	s.Spares, s.Electors, s.Subscribers, s.Gossip, s.TTLs = 0, 0, 0, GossipSetup{}, nil
	s.Uniform, s.SafetyOnly, s.Patience = true, true, Duration(maxLength)
	s.RebalanceInterval = -1 // its moves would count towards the next recovery
	s.Workload = Workload{OpenMax: max(s.Workload.OpenMax, Duration(ms))}
}
