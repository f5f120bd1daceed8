package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/monitor/summary"
	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// workerTroubles reports the workers that keep failing, and those with unopened shards that no set's summary covers.
func (a Advisor) workerTroubles(status *controlpb.ReadStatusResponse) (all []Trouble) {
	var failing []string
	var retryIn time.Duration
	for _, w := range status.GetTroubledWorkers() {
		switch name := Name(w.GetMemberId(), w.GetProcess()); {
		case len(w.GetUnopened()) == 0:
			failing, retryIn = append(failing, name), max(retryIn, w.GetRetryIn().AsDuration().Round(time.Second))
		case len(status.GetSets()) == 0, slices.Contains(each(w.GetUnopened(), summary.SetOf), ""):
			all = append(all, a.unopenedTrouble(w.GetMemberId(), w.GetProcess(), int(w.GetUnopenedCount()), w.GetUnopened(), w.GetUnopenedFor().AsDuration()))
		}
	}
	n := max(len(failing), int(status.GetFailingWorkerCount()))
	if n == 0 {
		return all
	}
	const what = " failing to open shards, or dying with them"
	t := WorkersFailing.trouble(count(n, "more process keeps", "more processes keep")+what, "read their logs, and repair them or roll them back", failing...)
	if n == 1 && len(failing) == 1 {
		t.What, t.Todo = fmt.Sprintf("%s keeps%s; it is tried again in %v", failing[0], what, retryIn), "read its log, and repair it or roll it back"
	} else if len(failing) >= min(n, namesShown) { // stalled workers can fill the status's list
		t.What = firstOf(n, "processes", failing) + " keep" + what
	}
	return append(all, t)
}

// addressTroubles reports the sets whose workers share addresses.
func addressTroubles(status *controlpb.ReadStatusResponse) (all []Trouble) {
	for _, s := range status.GetSets() {
		if s.GetSharingWorkers() > 0 {
			all = append(all, AddressShared.trouble(
				fmt.Sprintf("%s: %d workers share an address (%s), so a call can reach a worker that does not lead its shard",
					s.GetName(), s.GetSharingWorkers(), list(s.GetSharedAddresses())),
				"give each worker its own host and port, unless a proxy at that address passes each call to the shard's leader", s.GetName()))
		}
	}
	return all
}

// unopenedTrouble reports a worker that has not opened n shards, of which the first are named.
func (a Advisor) unopenedTrouble(member, process string, n int, first []string, after time.Duration) Trouble {
	worker, them := Name(member, process), "it"
	if n > 1 {
		them = "them"
	}
	return WorkersFailing.trouble(
		fmt.Sprintf("%s leads %s, but has not opened %s after %v", worker, firstOf(n, "shards", first), them, after.Round(time.Second)),
		"read its log; unless it needs that long, roll it back, or run "+a.command("mesh", "peers", "drain", shellword.Name(core.ProcessID(member, process))), worker,
	)
}
