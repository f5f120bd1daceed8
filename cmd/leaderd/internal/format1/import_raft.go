package format1

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/cmd/leaderd/internal/backup"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/storage/auditchain"
)

// All nodes must start from the same state, and it must include every committed entry. So each node imports the most
// advanced of all logs, by last term and then last index. If some logs are lost, the most advanced of a majority still
// has every committed entry (Ongaro 2014, section 3.6.1).

const withoutRemedy = "if that log is lost or damaged, add --without NODE on every machine"

// raftLogs are the old logs by node.
type raftLogs map[core.NodeID]*raftDB

func (m *importer) importRaft(ctx context.Context) error {
	pending, err := m.pendingDirectories()
	if err != nil || len(pending) == 0 {
		return err
	}
	logs := raftLogs{}
	closeLogs := func() {
		for _, f := range logs {
			f.close()
		}
	}
	defer closeLogs()
	if err := m.openLogs(logs); err != nil {
		return err
	}
	staged, err := m.stageRaft(ctx, logs)
	if err != nil {
		return fmt.Errorf("%w. Nothing was changed", err)
	}
	defer staged.Discard()
	closeLogs() // Windows cannot rename an open file
	for _, d := range pending {
		ready := func() error {
			defer d.unlock()
			if err := m.afterStep(); err != nil {
				return err
			}
			return m.steps(d.closeToOldNodes)
		}
		if err := m.steps(func() error { return staged.FillDirectory(ctx, d.config, m.Above, ready) }, d.finish); err != nil {
			return fmt.Errorf("%s: %w; run the command again", d.config.NodeID, err)
		}
		fmt.Fprintf(m.out, "Done: %s, in %s.\n", d.config.NodeID, d.config.DataDir)
	}
	if len(m.directories) < len(logs)+len(m.Without) {
		fmt.Fprintln(m.out, "Import the other nodes from the same logs. The line that starts with \"Read\" must be the same on every machine. Then start the nodes.")
	}
	return nil
}

// pendingDirectories returns the directories that still need a log, and finishes those that have just got one.
func (m *importer) pendingDirectories() (pending []*directory, _ error) {
	for _, d := range m.directories {
		c := d.config
		switch {
		case d.hasLog && d.file == oldName:
			return nil, fmt.Errorf("%s: a newer leaderd has started a new registry beside %s, and may have repeated fencing tokens. "+
				"To import the old data instead, stop all nodes, move their directories named log away, and add --above with the highest fencing token issued since", c.NodeID, d.path(oldName))
		case d.hasLog:
			if err := d.finish(); err != nil {
				return nil, err
			}
			fmt.Fprintf(m.out, "%s has nothing left to import.\n", c.NodeID)
		case d.file == importedName:
			return nil, fmt.Errorf("%s was imported before and has lost its log since; replace the node (omnirelay mesh nodes replace) or restore a backup", c.NodeID)
		case d.file == "" && !slices.Contains(m.Without, c.NodeID):
			return nil, fmt.Errorf("%s: %s does not exist; check dataDir, or %s", c.NodeID, d.path(oldName), withoutRemedy)
		default:
			pending = append(pending, d)
		}
	}
	return pending, nil
}

// openLogs adds the logs of this machine and the copies to logs.
func (m *importer) openLogs(logs raftLogs) error {
	for _, d := range m.directories {
		if d.file == "" || slices.Contains(m.Without, d.config.NodeID) {
			continue
		}
		node, err := m.openLog(logs, d.path(d.file))
		if err != nil {
			return err
		}
		if node != d.config.Replica() {
			return fmt.Errorf("%s is not the log of %s; check nodeId and dataDir", d.path(d.file), d.config.NodeID)
		}
	}
	for _, path := range m.Copies {
		if _, err := m.openLog(logs, path); err != nil {
			return err
		}
	}
	for _, name := range m.Without {
		if f := logs[registry.NodeIDOf(name)]; f != nil {
			return fmt.Errorf("%s is the log of %s; leave out either the file or --without %[2]s", f.path, name)
		}
	}
	return nil
}

func (m *importer) openLog(logs raftLogs, path string) (core.NodeID, error) {
	f, err := openRaftDB(path)
	if errors.Is(err, errInUse) {
		return 0, err
	} else if err != nil {
		return 0, fmt.Errorf("%w; %s", err, withoutRemedy)
	}
	if first := logs[f.node]; first == nil {
		logs[f.node] = f
	} else {
		defer f.close()
		if first.end != f.end {
			return 0, fmt.Errorf("%s and %s are different states of one node's log; copy each raft.db after its node has stopped", first.path, path)
		}
	}
	return f.node, f.checkOwner(m.directories[0].config)
}

// stageRaft converts the most advanced log, with the audit records of all logs.
func (m *importer) stageRaft(ctx context.Context, logs raftLogs) (*backup.File, error) {
	var best *raftDB
	var trails []auditchain.Reader
	for _, id := range core.SortedKeys(logs) {
		if best == nil || logs[id].end.after(best.end) {
			best = logs[id]
		}
		trails = append(trails, logs[id].records)
	}
	if best == nil {
		return nil, errors.New("there is no log to import; pass copies of the other nodes' raft.db files")
	}
	g, err := best.replay()
	if errors.Is(err, errChangingVoters) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w; %s", best.path, err, withoutRemedy)
	}
	if err := cmp.Or(checkCluster(g, m.directories[0].config), m.checkVoters(g, logs)); err != nil {
		return nil, err
	}
	for _, id := range core.SortedKeys(logs) {
		if err := checkReplay(ctx, g, logs[id].records); err != nil {
			return nil, fmt.Errorf("%s, compared with %s: %w; leave out a node whose data was rolled back with --without NODE", best.path, logs[id].path, err)
		}
	}
	return m.stage(ctx, g, trails...)
}

// checkVoters requires the log of every voter that is not declared lost, and no others.
func (m *importer) checkVoters(g *replay, logs raftLogs) error {
	var missing []string
	complete := 0
	for _, id := range g.Voters {
		lost := slices.ContainsFunc(m.Without, func(name string) bool { return uint64(registry.NodeIDOf(name)) == id })
		if f := logs[core.NodeID(id)]; f == nil && !lost {
			missing = append(missing, m.nameOf(g, id))
		} else if f != nil && f.end.index > 0 {
			complete++
		}
	}
	for _, id := range core.SortedKeys(logs) {
		if !slices.Contains(g.Voters, uint64(id)) {
			return fmt.Errorf("%s is the log of a node that does not vote; leave that node out, and add it again after the upgrade", logs[id].path)
		}
	}
	for _, name := range m.Without {
		if !slices.Contains(g.Voters, uint64(registry.NodeIDOf(name))) {
			return fmt.Errorf("--without %s: the old cluster has no voter of that name", name)
		}
	}
	switch {
	case len(missing) > 0:
		return fmt.Errorf("the logs of %s are needed too, because they may be more advanced. Add --config for each node on this machine. "+
			"For the others, pass copies of their raft.db files: leaderd import --config FILE %s.db; %s",
			strings.Join(missing, " and "), strings.Join(missing, ".db "), withoutRemedy)
	case complete <= len(g.Voters)/2 && !m.AcceptLoss:
		return fmt.Errorf("only %d of %d voters have a log, so acknowledged changes may be missing; to import anyway, add --accept-loss on every machine", complete, len(g.Voters))
	case complete <= len(g.Voters)/2:
		g.WaitNs = max(g.WaitNs, g.LongestTtlNs) // for the leases of sessions that were lost
	}
	return nil
}

func (m *importer) nameOf(g *replay, id uint64) string {
	for _, p := range m.directories[0].config.Peers {
		if uint64(p.Replica()) == id {
			return p.ID
		}
	}
	return cmp.Or(g.Nodes[id].GetName(), fmt.Sprint("node-", id))
}
