package backup

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/cmd/internal/anystore"
	corestore "github.com/omnirelay/leadership/core/store"
)

// movedToNodes is why a registry in direct mode is closed. Its copies show the text.
const movedToNodes = "it has moved to a cluster of nodes (leaderd backup --close); connect to that cluster instead"

// SaveDirect writes the registry in direct mode that a URL names to the file at path, or to stream if that is not nil.
// With closing, it first closes the registry for good, so that the backup has every job and no copy leads beside the
// cluster that restores it.
func SaveDirect(ctx context.Context, out io.Writer, url, registry string, closing bool, path string, stream io.Writer) error {
	place, err := anystore.ParseNamed(url, registry)
	if err != nil {
		return err
	}
	s, err := place.OpenExisting(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", place, err)
	}
	defer func() { _ = s.Close() }()
	before, err := Ask(ctx, s, &corestore.Call{Confirm: &corestore.Confirm{}})
	if err != nil {
		return err
	} else if before.Lead == nil {
		return fmt.Errorf("%s: %w", place, stores.ErrNoRegistry)
	}
	save := func() error {
		log, err := ReadLog(ctx, s)
		if err != nil {
			return err
		}
		log.Lead, log.Identity = nil, "" // direct mode accepts a restarted server, and a restore jumps as a copy would
		if stream != nil {
			return writeTo(ctx, out, log, place.String(), stream)
		}
		return write(ctx, out, log, place.String(), path)
	}
	if !closing || before.Lead.Closed != "" {
		return save()
	}
	if _, err := Ask(ctx, s, &corestore.Call{Close: &corestore.Close{Reason: movedToNodes}}); err != nil {
		return fmt.Errorf("cannot close the registry: %w; run this command again", err)
	}
	if err := save(); err != nil {
		if _, reopening := Ask(context.WithoutCancel(ctx), s, &corestore.Call{Close: &corestore.Close{}}); reopening != nil {
			return errors.Join(err, fmt.Errorf("the registry may still be closed, so run this command again: %w", reopening))
		}
		return fmt.Errorf("%w; the registry stays open", err)
	}
	fmt.Fprintf(out, "%s is closed, and its leaders stop within their TTL. Next, run leaderd restore for the cluster.\n", place)
	return nil
}
