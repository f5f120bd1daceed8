package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/omnirelay/leadership/core/registry"
)

var upgradeStoreVerb = verb{
	use: "upgrade", short: "Raise a registry in direct mode to the newest protocol of this release",
	long: `Copies never raise the protocol of an existing registry, because a cron job of an earlier release may start tomorrow.
With protocol 6, leaders keep their leases through a restart or failover of the store, and jobs outlast two minutes
without it.

First upgrade every program that uses the registry. Afterwards a copy of release 0.4 stops leading and is refused, and
there is no way back. Running leaders of this release are not interrupted.`,
	example: "  omnirelay store upgrade --store postgres://app@db/app",
	run:     (*asker).upgradeStore,
	prepare: func(a *asker) error {
		if a.clusterPath+a.node+a.url != "" || cmp.Or(a.storeURL, os.Getenv(storeVariable)) == "" {
			return errUpgradeNeedsStore
		}
		return nil
	},
}

func (a *asker) upgradeStore(ctx context.Context) error {
	if a.direct == nil {
		return errUpgradeNeedsStore
	}
	from := a.direct.Protocol()
	if from < registry.ProtocolVersion {
		if err := a.direct.Upgrade(ctx); err != nil {
			return fmt.Errorf("the upgrade was not confirmed, so run the command again: %w", err)
		}
	}
	if a.forPrograms() {
		return a.printJSON(fmt.Appendf(nil, `{"from":%d,"protocol":%d}`, from, a.direct.Protocol()))
	}
	if from == registry.ProtocolVersion {
		fmt.Fprintf(a.out, "the registry is already at protocol %d\n", from)
	} else {
		fmt.Fprintf(a.out, "the registry went from protocol %d to %d; copies of earlier releases are refused from now on\n", from, a.direct.Protocol())
	}
	return nil
}

var errUpgradeNeedsStore = errors.New("give the registry's URL with --store or " + storeVariable + "; a cluster of nodes raises its protocol by itself")

// upgradeNote says what a registry in direct mode would gain from an upgrade, if anything.
func (a *asker) upgradeNote() []string {
	if a.direct == nil || a.direct.Protocol() >= registry.ProtocolVersion {
		return nil
	}
	return []string{fmt.Sprintf("the registry is at protocol %d, so a restart of the store ends every leadership and cancels running jobs. "+
		"With protocol %d they keep their leases. Once no program of release 0.4 uses the registry, run %s",
		a.direct.Protocol(), registry.ProtocolVersion, a.hint("store", "upgrade"))}
}
