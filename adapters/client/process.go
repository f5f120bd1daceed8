package client

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// ProcessVariable is the environment variable that sets the default of [Options.Process].
const ProcessVariable = "OMNIRELAY_PROCESS"

// nameProcess gives a member without a process name the first free default name. The caller must call free when the
// client no longer uses that name.
func (o *Options) nameProcess() (free func()) {
	if o.Process != "" || !o.campaigns() {
		return func() {}
	}
	first := os.Getenv(ProcessVariable)
	if first == "" {
		host, _ := os.Hostname() // without it, the process id has to do
		first = hostAndPID(host, os.Getpid())
	}
	o.Process, free = defaultNames.take(first)
	return free
}

// hostAndPID returns a valid process name for any host name.
func hostAndPID(host string, pid int) string {
	const maxHost = 100 // leaves room for the two numbers
	host = strings.Map(func(r rune) rune {
		if core.CheckMemberID("", string(r)) != nil {
			return '_'
		}
		return r
	}, host)
	return strings.TrimPrefix(fmt.Sprintf("%.*s-%d", maxHost, host, pid), "-")
}

// Process returns the name of this process, as it appears in tokens and events; see [Options.Process].
func (c *Client) Process() string { return c.o.Process }

// Process describes a process that has a live session.
type Process struct {
	Name    string
	Member  string // its member id
	Address string // its [Options.Address]
	Labels  map[string]string
	Weight  uint32
	// Healthy is false while the process's keepalives are overdue.
	Healthy bool
	// Eligible is false while the process cannot be elected, for example because it or its zone is drained.
	Eligible bool
	Leads    int // the number of scopes that it leads
	// HeldBack says why the cluster gives it no more of the selected shards: "failing", or "stalled" if it has long been
	// opening others. It is empty if neither applies.
	HeldBack string
	// Unproven is true if it reports the shards that it opens, and has none of the selected ones open.
	Unproven bool
}

// Processes lists the processes that campaign for a scope, or for any declared scope that matches a pattern such as
// shard/orders/*. An empty pattern lists all processes. The oldest session comes first.
func (c *Client) Processes(ctx context.Context, pattern string) ([]Process, error) {
	var all []Process
	for r := (&controlpb.ListProcessesRequest{Scope: pattern, Linearizable: true}); ; {
		page, err := c.placement().ListProcesses(ctx, r)
		if err != nil {
			return nil, placementError("Processes", err)
		}
		for _, p := range page.GetProcesses() {
			all = append(all, Process{
				Name: p.GetName(), Member: p.GetMemberId(), Address: p.GetAddress(), Labels: p.GetLabels(), Weight: p.GetWeight(),
				Healthy: p.GetHealth() == core.HealthAlive.String(), Eligible: p.GetIneligible() == "", Leads: int(p.GetLeads()),
				HeldBack: p.GetHeldBack(), Unproven: p.GetUnproven(),
			})
		}
		if r.After = page.GetNext(); r.After == "" {
			return all, nil
		}
	}
}
