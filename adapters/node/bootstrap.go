package node

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// This file runs the check of [WithBootstrapCheck]. The replica starts with a hold, and reports it only if it would otherwise
// bootstrap a cluster. No other start of a node therefore depends on the place of the backups.

const (
	// uncheckedHold is the reason for the hold until the first check has returned.
	uncheckedHold = "this node is checking for backups of an earlier cluster"

	bootstrapCheckWithin = 20 * time.Second
	// The pauses between checks grow from firstCheckPause to longestCheckPause.
	firstCheckPause, longestCheckPause = time.Second, 10 * time.Second
)

func (n *Node) checksBootstrap() bool {
	return n.env.BootstrapCheck != nil && n.config.Backup.Interval > 0
}

// checkBootstrap runs the check whenever the hold is in the way, until the cluster exists or ctx ends.
func (n *Node) checkBootstrap(ctx context.Context) {
	pauses := backoff.Policy{First: firstCheckPause, Max: longestCheckPause}
	for checks, pause := 0, time.Duration(0); backoff.Sleep(ctx, pause); {
		var exists, held bool
		n.host.View(func(g *registry.Registry, s replica.Status) {
			exists, held = g.ClusterID() != "", s.NotReadyCode == log.BootstrapHeld
		})
		switch pause = n.config.HeartbeatInterval; {
		case exists:
			return
		case held:
			n.host.HoldBootstrap(n.bootstrapObstacle(ctx))
			checks++
			pause = pauses.Delay(checks)
		}
	}
}

// bootstrapObstacle returns "" if the check passes.
func (n *Node) bootstrapObstacle(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, bootstrapCheckWithin)
	defer cancel()
	if err := n.env.BootstrapCheck(ctx); err != nil {
		return "the registry is missing, and no empty cluster is bootstrapped: " + err.Error()
	}
	return ""
}
