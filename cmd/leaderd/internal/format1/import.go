package format1

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/leaderd/internal/backup"
	"github.com/omnirelay/leadership/internal/storage/auditchain"
)

// Options are the flags and arguments of leaderd import.
type Options struct {
	Copies     []string // paths of the raft.db files of nodes on other machines
	Without    []string // names of the raft nodes whose logs are lost
	AcceptLoss bool     // import raft logs even if they are not those of a majority
	Above      uint64   // a fencing token that is known to have been issued, or 0

	// afterStep, if set, is called after each durable step. Tests return an error to interrupt the import.
	afterStep func() error
}

// pageRecords is how many audit records are read at once.
const pageRecords = 1_000

// importer is one run of leaderd import.
type importer struct {
	Options
	out         io.Writer
	directories []*directory
}

// Import converts the data of the nodes with the given configurations, which must belong to one registry.
func Import(ctx context.Context, out io.Writer, configs []*config.Config, o Options) error {
	if o.afterStep == nil {
		o.afterStep = func() error { return nil }
	}
	m := &importer{Options: o, out: out}
	for _, c := range configs {
		d, err := openDirectory(c)
		if err != nil {
			return fmt.Errorf("%s: %w", c.NodeID, err)
		}
		defer d.unlock()
		m.directories = append(m.directories, d)
	}
	switch {
	case !configs[0].Registry.External():
		return m.importRaft(ctx)
	case len(o.Copies)+len(o.Without) > 0:
		return errors.New("raft.db files and --without apply only to registry.store raft; leave them out")
	}
	return m.importStore(ctx)
}

// steps runs steps in order, up to the first error.
func (m *importer) steps(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
		if err := m.afterStep(); err != nil {
			return err
		}
	}
	return nil
}

// checkReplay compares the records of a replay with those that the old nodes stored.
func checkReplay(ctx context.Context, g *replay, stored auditchain.Reader) error {
	if len(g.History) == 0 {
		return nil
	}
	first := g.History[0].Seq
	for after := first - 1; ; {
		page, err := stored(ctx, after)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, r := range page {
			switch {
			case r.Seq <= after || !bytes.Equal(r.Hash, hashRecord(r)): // the replay replaces a damaged record
			case r.Seq >= g.NextAuditSeq || !bytes.Equal(r.Hash, g.History[r.Seq-first].Hash):
				return fmt.Errorf("the log does not produce the stored audit record %d, so the two are not from the same history", r.Seq)
			}
		}
		if after = max(after+1, page[len(page)-1].Seq); len(page) < pageRecords {
			return nil
		}
	}
}

// stage converts a finished replay. The caller must discard the result.
func (m *importer) stage(ctx context.Context, g *replay, trails ...auditchain.Reader) (*backup.File, error) {
	current, newest, err := g.registry()
	if err != nil {
		return nil, err
	}
	return backup.Stage(ctx, m.out, m.directories[0].config.DataDir, current, newest, trails...)
}

// checkCluster refuses a registry that is empty or belongs to another cluster.
func checkCluster(g *replay, c *config.Config) error {
	switch g.ClusterId {
	case "":
		return errors.New("the old cluster was never bootstrapped, so it issued no fencing tokens; delete its data and start the nodes")
	case c.ClusterID:
		return nil
	}
	return fmt.Errorf("the old data belongs to cluster %q, but clusterId is %q; they must be the same", g.ClusterId, c.ClusterID)
}
