package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/cmd/leaderd/internal/backup"
)

var errNoPlace = errors.New("the configuration names no place for backups; set backup.directory or backup.s3, or restore from a file")

// List prints the backups in the configured place that bear the cluster's id.
func List(ctx context.Context, out io.Writer, c *config.Config) error {
	if c.Backup.Place() == "" {
		return errNoPlace
	}
	return withPlace(&c.Backup, func(p place) error {
		entries, others, err := readCatalog(ctx, p, c.ClusterID)
		if err != nil {
			return fmt.Errorf("%s: %w", c.Backup.Place(), err)
		}
		if entries = slices.DeleteFunc(entries, func(e *entry) bool { return e.size == 0 }); len(entries) == 0 {
			return fmt.Errorf("%s holds no backup of cluster %s, and %d other files; check clusterId and the backup settings", c.Backup.Place(), c.ClusterID, others)
		}
		return printEntries(out, entries)
	})
}

// printEntries keeps each series together and in order, whatever the nodes' clocks said.
func printEntries(out io.Writer, entries []*entry) error {
	ended := map[string]time.Time{}
	for _, e := range entries {
		ended[e.series] = e.taken
	}
	slices.SortStableFunc(entries, func(a, b *entry) int {
		return cmp.Or(ended[a.series].Compare(ended[b.series]), cmp.Compare(a.series, b.series))
	})
	table := terminal.NewTable("NAME", "TAKEN", "SIZE", "SCOPES", "JOBS", "RECORDS", "NOTE")
	for i, e := range entries {
		scopes, jobs, records, notes := "-", "-", "-", []string{"not verified"}
		if r := e.receipt; r != nil {
			scopes, jobs, records, notes = strconv.Itoa(r.Scopes), strconv.Itoa(r.Jobs), strconv.FormatUint(r.Records, 10), nil
			if r.Missing > 0 {
				notes = append(notes, "the audit trail has gaps")
			}
		}
		if e.unreadable != nil {
			notes = append(notes, "not pruned while its .json file is unreadable: "+commandline.Mask(e.unreadable.Error()))
		}
		if i > 0 && entries[i-1].series != e.series {
			notes = append(notes, "another series begins, as after a rebuild, a restore or an unreadable .json file")
		}
		table.Add(terminal.Text(e.name, e.taken.Format(time.RFC3339), formatSize(e.size), scopes, jobs, records, strings.Join(notes, "; "))...)
	}
	return table.Write(out, terminal.Colours("auto", out))
}

func formatSize(bytes int64) string {
	if bytes < 1<<20 {
		return fmt.Sprintf("%.1fKiB", float64(bytes)/(1<<10))
	}
	return fmt.Sprintf("%.1fMiB", float64(bytes)/(1<<20))
}

// Restore is like [backup.Restore], but reads the named backup from the configured place.
func Restore(ctx context.Context, out io.Writer, configs []*config.Config, name string, above uint64) error {
	b := &configs[0].Backup
	switch {
	case b.Place() == "":
		return errNoPlace
	case !fs.ValidPath(name) || name == "." || strings.ContainsAny(name, `/\`):
		return fmt.Errorf("%q is not the name of a backup; use a name that --list shows, or give a file's path without --name", name)
	case strings.HasSuffix(name, receiptSuffix):
		return fmt.Errorf("%q only describes a backup; use the name without %s", name, receiptSuffix)
	}
	return withPlace(b, func(p place) error {
		file, err := p.Open(ctx, name)
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s holds no backup named %q; use a name that --list shows", b.Place(), name)
		} else if err != nil {
			return fmt.Errorf("%s: %w", b.Place(), err)
		}
		defer func() { _ = file.Close() }() // it was only read
		return backup.RestoreFrom(ctx, out, configs, name, file, above)
	})
}
