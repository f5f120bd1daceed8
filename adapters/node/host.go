package node

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/monitor/health"
)

func (n *Node) hostOptions(boot log.Boot) host.Options {
	c := n.config
	o := host.Options{
		Core: log.Config{
			ID: c.Replica(), Name: c.NodeID, ClusterID: c.ClusterID, Epsilon: c.ClockDrift, ElectionTimeout: c.ElectionTimeout,
			HeartbeatInterval: c.HeartbeatInterval, MaxElectionWindow: c.MaxElectionWindow, FormationMembers: int(c.FormationMembers),
			FormationWindow: c.FormationWindow, RebalanceInterval: time.Duration(c.RebalanceInterval), SnapshotEntries: c.SnapshotEntries,
			MinHeartbeatInterval: c.MinHeartbeatInterval, CountFromOne: n.env.CountFromOne,
		},
		Log: n.log, Boot: boot, Evaluation: c.EvaluationInterval, Logger: n.logger, Clock: n.env.Machine.Clock(),
		Send:      func(messages []log.Message) { n.peers.Send(messages) },
		OnRecords: n.metrics.Observe, OnLeaseTaken: n.metrics.LeaseTaken, OnPersist: n.metrics.Persisted, OnMember: n.remember,
		OnCommand: n.metrics.Command, OnKeepalive: n.metrics.Keepalive,
	}
	if n.store != nil {
		o.Core.Store, o.Store, o.OnStoreCall = true, n.store, n.metrics.StoreCall
	}
	if n.checksBootstrap() {
		o.Core.BootstrapHold = uncheckedHold
	}
	o.Core.Join = c.Join
	o.Core.VoterNames = map[core.NodeID]string{}
	for _, p := range c.Peers {
		o.Core.VoterNames[p.Replica()] = p.ID
		if !c.Join {
			o.Core.Voters = append(o.Core.Voters, p.Replica())
		}
		if p.ID == c.NodeID {
			o.Core.Addresses = log.NodeAddresses{Peer: p.Address, HTTP: p.HTTP, GRPC: p.GRPC}
		}
	}
	if c.Enabled {
		o.Member = &lease.MemberConfig{
			MemberID: c.NodeID, Process: c.NodeID, Labels: health.WithMachine(n.exit.labels(c.Labels), n.machineName), Weight: c.Weight, TTL: c.LeaseDuration,
			RenewalLead: c.RenewalLeadTime, Backoff: c.ElectionBackoff, Epsilon: c.ClockDrift,
			// Only one whose end the lock on the data directory proves.
			Replaces: core.SessionID(n.log.LastSession()),
		}
		o.Stands = standsOf(c)
	}
	return o
}

// standsOf is what the own member stands for, of what nodes lead: single scopes by id,
// families of shards by their namespace.
func standsOf(c *config.Config) []host.Stand {
	var stands []host.Stand
	for _, s := range c.Scopes {
		if s.Stands() {
			stands = append(stands, host.Stand{Selector: &logpb.Selector{Id: s.ID}, Priority: s.Priority})
		}
	}
	for _, s := range c.Shards {
		if s.Stands() {
			stands = append(stands, host.Stand{Selector: &logpb.Selector{Kind: core.KindShard, Namespace: s.Namespace}, Priority: s.Priority})
		}
	}
	return stands
}

// remember keeps the session's id for a later life of this node. It is called on
// the host's loop, so the disk is left to another goroutine.
func (n *Node) remember(c lease.MemberChange) {
	if c.Kind != lease.ChangeSessionOpened {
		return
	}
	select {
	case <-n.sessions: // an older one that was not written yet
	default:
	}
	n.sessions <- c.Session
}

func (n *Node) rememberSessions(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case id := <-n.sessions:
			if err := n.log.SetSession(uint64(id)); err != nil {
				return err
			}
		}
	}
}
