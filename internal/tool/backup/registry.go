package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/node"
	"github.com/omnirelay/leadership/adapters/node/allstores"
	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log/external"
	"github.com/omnirelay/leadership/core/log/raft"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/node/nodeconfig"
)

// store is an open external store.
type store = node.Store

const (
	callWithin  = 15 * time.Second
	bulkWithin  = 2 * time.Minute // a call that moves a whole snapshot
	fetchesOnce = 10_000          // until the end of a log must be reached
)

// errDamaged is wrapped by what is wrong with the content of a log that was read, and
// errUnfit by what a store says of itself: its settings, its role, or what lies in it.
var (
	errDamaged = errors.New("the data in the store is damaged")
	errUnfit   = errors.New("the store is not safe to use")
)

// LoadConfigs reads the configurations of nodes, which must belong to one registry.
func LoadConfigs(paths, environ []string) (configs []*config.Config, _ error) {
	for _, path := range paths {
		c, err := config.Load(path, environ)
		if err != nil {
			return nil, err
		}
		if configs = append(configs, c); c.ClusterID != configs[0].ClusterID || nodeconfig.Place(c) != nodeconfig.Place(configs[0]) {
			return nil, fmt.Errorf("%s and %s belong to different registries; clusterId, peers and registry must be the same", paths[0], path)
		}
	}
	return configs, nil
}

// withStore has the configured store open while use runs.
func withStore(ctx context.Context, c *config.Config, use func(store) error) error {
	s, err := allstores.Open(ctx, c, slog.Default())
	if err != nil {
		return fmt.Errorf("%s: %w", nodeconfig.Place(c), err)
	}
	return errors.Join(use(s), s.Close())
}

// ask makes one call; every status but store.OK is an error.
func ask(ctx context.Context, s store, c *corestore.Call) (*corestore.Reply, error) {
	if c.Timeout = callWithin; c.Replace != nil || c.Fetch != nil {
		c.Timeout = bulkWithin
	}
	reply := s.Do(ctx, c)
	switch reply.Status {
	case corestore.OK:
		return reply, nil
	case corestore.Refused:
		return reply, fmt.Errorf("the store refused: %s", reply.Text) // nothing was changed
	case corestore.Unfit:
		return reply, fmt.Errorf("%w: %s", errUnfit, reply.Text)
	}
	return reply, fmt.Errorf("the store did not answer, so the outcome is unknown: %s", reply.Text)
}

// standingLog is a log as it was read.
type standingLog struct {
	registry *registry.Registry
	trails   []trailReader // the stored copies of the audit trail
	jumpsTo  uint64        // of raft logs: the fence of a jump that was asked for and is not made yet; 0: none
	term     uint64        // of raft logs: the term of the last entry
	damaged  []string      // of raft logs: the nodes whose logs may lack entries
	warnings []string

	// Of a log in an external store:
	lead      *corestore.Lead
	identity  string // of the server that answered
	published uint64 // the number of the newest audit record there
}

func (l *standingLog) warn(out io.Writer) {
	for _, warning := range l.warnings {
		fmt.Fprintf(out, "Warning: %s\n", warning)
	}
}

// readRegistry reads a registry from whatever keeps it.
func readRegistry(ctx context.Context, configs []*config.Config, use func(*standingLog) error) error {
	begun := func(log *standingLog) error {
		if log.registry.ClusterID() == "" && len(log.damaged) > 0 {
			return fmt.Errorf("the log of %s is too damaged to read the registry from it. Back up another node, or restore an earlier backup. "+
				"If you have neither, move the data directory aside and run leaderd fence jump before you start a node, or fencing tokens would repeat",
				strings.Join(log.damaged, " and "))
		}
		if log.registry.ClusterID() == "" {
			return errors.New(strings.Join(append([]string{nodeconfig.Place(configs[0]) + " holds no registry yet"}, log.warnings...), ". "))
		}
		return use(log)
	}
	if !configs[0].Registry.External() {
		return readNodes(configs, begun)
	}
	return withStore(ctx, configs[0], func(s store) error {
		log, err := readLog(ctx, s)
		if err != nil {
			return err
		}
		return begun(log)
	})
}

// readLog reads the whole log.
func readLog(ctx context.Context, s store) (*standingLog, error) {
	reader := external.NewReader()
	for range fetchesOnce {
		reply, err := ask(ctx, s, &corestore.Call{Fetch: reader.Next()})
		if err != nil {
			return nil, err
		}
		if reply.Lead == nil {
			return nil, errors.New("the store holds no registry: check the configuration; if all data was lost, restore a backup " + howToRestore)
		}
		done, err := reader.Take(reply)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errDamaged, err)
		}
		if done {
			l := &standingLog{trails: []trailReader{trailOf(s)}, published: reply.Published}
			l.registry, l.lead, l.identity = reader.Registry()
			return l, nil
		}
	}
	return nil, errors.New("the log grows faster than it can be read: stop the nodes first")
}

// trailOf reads the audit trail that a store keeps.
func trailOf(s store) trailReader {
	return func(ctx context.Context, after uint64) ([]*core.Record, error) {
		reply, err := ask(ctx, s, &corestore.Call{Trail: &corestore.Trail{After: after, Limit: trailPage, SkipDamaged: true}})
		return reply.Records, err
	}
}

// readNodes reads the logs of nodes. The registry is that of the log which has most; the audit
// trail is put together from all, since one may have joined late, and another have stopped early.
func readNodes(configs []*config.Config, use func(*standingLog) error) error {
	var jumps []*logpb.JumpFence
	var furthest []uint64 // term and index
	var found standingLog
	for _, c := range configs {
		boot, audit, err := raftlog.Read(nodeconfig.LogOptions(c, c.DataDir))
		if err != nil {
			return fmt.Errorf("%s: %w", c.NodeID, err)
		}
		defer func() { _ = audit.Close() }() // it was only read
		g, term, index, err := raft.Read(boot)
		if err != nil {
			return fmt.Errorf("%s: %w", c.NodeID, err)
		}
		if at := []uint64{term, index}; slices.Compare(at, furthest) > 0 {
			furthest, found.registry, found.term = at, g, term
		}
		if boot.Damage != nil {
			found.damaged = append(found.damaged, c.NodeID)
			found.warnings = append(found.warnings, fmt.Sprintf("The log in %s is damaged (%s); the newest changes may be missing.", c.DataDir, boot.Damage.Reason))
		}
		if boot.Verdict != nil {
			found.warnings = append(found.warnings, fmt.Sprintf("%s has halted: %s", c.NodeID, boot.Verdict.Reason))
		}
		found.trails = append(found.trails, func(_ context.Context, after uint64) ([]*core.Record, error) { return audit.Records(after, trailPage) })
		jumps = append(jumps, boot.Jump.GetJumpFence())
	}
	for _, j := range jumps {
		if !found.registry.JumpedOver(j.GetAbove()) {
			found.jumpsTo = max(found.jumpsTo, j.GetTo())
		}
	}
	return use(&found)
}

// replaceLog puts the registry of a log in the place of what the store holds, relocated as move says. The audit
// records behind log.published are those of more, which may be nil, and then the registry's own. Until all are
// there the log is closed, with meanwhile as the reason.
func replaceLog(ctx context.Context, s store, log *standingLog, move registry.Relocation, more trailReader, meanwhile string) (*corestore.Lead, error) {
	move.Actor, move.CorrelationID, move.WallNs = operator(), randomID(), time.Now().UnixNano()
	t := &trail{after: log.published, page: more, newest: relocate(log.registry, move)}
	replace, err := external.Replacement(log.registry, log.lead, log.identity, log.published)
	if err != nil {
		return nil, err
	}
	lead, published := replace.Lead, log.published
	lead.Closed = meanwhile
	if _, err := ask(ctx, s, &corestore.Call{Replace: replace}); err != nil {
		return nil, err
	}
	_, err = t.each(ctx, func(records []*core.Record) error {
		_, err := ask(ctx, s, &corestore.Call{Publish: &corestore.Publish{Term: lead.Term, After: published, Records: records}})
		published = records[len(records)-1].Seq
		return err
	})
	if err == nil {
		_, err = ask(ctx, s, &corestore.Call{Close: &corestore.Close{Guard: new(corestore.PositionOf(lead))}}) // without a reason it opens
	}
	return lead, err
}

// othersThan are the peers that none of the configurations is of.
func othersThan(configs ...*config.Config) (names []string) {
	for _, p := range configs[0].Peers {
		if !slices.ContainsFunc(configs, func(c *config.Config) bool { return c.NodeID == p.ID }) {
			names = append(names, p.ID)
		}
	}
	return names
}
