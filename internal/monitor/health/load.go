package health

import (
	"fmt"
	"strings"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// judgeLoad describes the load of each node. A long queue or a busy caller is no trouble while renewals are on time.
func (v *Verdict) judgeLoad(views []View) {
	for _, view := range views {
		load := view.Status.GetLoad()
		if text := describeLoad(load); text != "" {
			v.Load = append(v.Load, "load on "+view.Name+": "+text)
		}
		if load.GetLeasesAtRisk() {
			v.addf(LeasesAtRisk, view.Name, "check the nodes' CPU and their busiest callers; see docs/runbooks/overload.md",
				"leases are at risk: renewals on %s keep waiting for more than a quarter of their TTL", view.Name)
		}
	}
}

func describeLoad(load *controlpb.NodeLoad) string {
	var parts []string
	if load.GetLagging() {
		parts = append(parts, "lagging (short of CPU time)")
	}
	if load.GetRenewals() > 0 {
		parts = append(parts, fmt.Sprintf("renewals wait %d ms, at most %d ms",
			load.GetMeanRenewalWait().AsDuration().Milliseconds(), load.GetLongestRenewalWait().AsDuration().Milliseconds()))
	}
	if load.GetLateRenewals() > 0 {
		parts = append(parts, fmt.Sprintf("%d of %d late", load.GetLateRenewals(), load.GetRenewals()))
	}
	for _, q := range load.GetQueues() {
		if q.GetWaiting() > 0 {
			parts = append(parts, fmt.Sprintf("%d queued for %s", q.GetWaiting(), q.GetName()))
		}
	}
	if callers := load.GetCallers(); len(callers) > 0 {
		parts = append(parts, fmt.Sprintf("busiest caller %q (%d%%)", callers[0].GetName(), callers[0].GetBusyPercent()))
	}
	return strings.Join(parts, "; ")
}
