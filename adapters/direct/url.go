package direct

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/storage/storeurl"
)

// OpenURL is [Open] for a user's URL, which o.Registry or the environment may complete.
func OpenURL(ctx context.Context, kind string, driver Driver, url string, o client.Options) (*client.Client, error) {
	o.Logger = WithFlags(o.Logger, storeurl.Flags(url, o.Registry)...)
	url, err := storeurl.WithRegistry(url, o.Registry)
	if err != nil {
		return nil, store.Unfitf("cannot open the registry in %s: %v", kind, err)
	}
	return Open(ctx, kind, KeepUntrimmed(driver), url, o)
}

// KeepUntrimmed wraps a driver. Releases up to 0.5 took white space at the end of a URL for a part of the prefix. A registry
// that they created there stays in use, because it has the histories of the jobs.
func KeepUntrimmed(driver Driver) Driver {
	return func(ctx context.Context, d stores.DirectOptions) (*stores.Log, error) {
		untrimmed, prefix := storeurl.Untrimmed(d.URL)
		if untrimmed == "" {
			return driver(ctx, d)
		}
		log, err := driver(ctx, stores.DirectOptions{URL: untrimmed, Logger: d.Logger, Existing: true})
		if err != nil {
			return nil, fmt.Errorf("the URL ends with white space, and its prefix %q cannot be checked for a registry: %w", prefix, err)
		}
		switch r := log.Do(ctx, &store.Call{Trail: &store.Trail{Limit: 1}}); {
		case r.Status != store.OK:
			return nil, errors.Join(errors.New(r.Text), log.Close())
		case r.Lead == nil:
			_ = log.Close() // nothing was written
			return driver(ctx, d)
		case d.Logger != nil:
			d.Logger.Error(fmt.Sprintf("the store URL ends with white space, and selects the existing registry under the prefix %q, which "+
				"a URL without it does not share: write prefix=%s on every host to keep that registry, or remove the white space everywhere to leave it",
				prefix, url.QueryEscape(prefix)))
		}
		return log, nil
	}
}
