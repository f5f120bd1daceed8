// Package s3 stores the log in Amazon S3, or in a compatible object store that supports conditional writes
// (docs/operate/stores.md). One object, the index, holds the head and the newest cells. It is replaced only if its ETag
// has not changed since it was read. Older cells are stored in immutable objects, which no reader sees until the index
// names them. Reads rely on the provider's read-after-write consistency.
package s3

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/sync/semaphore"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
)

const (
	sweepAfter   = 24 * time.Hour // an object that no index names by then never will be named
	sweepTimeout = time.Minute
)

// Options say where the log lies and how it is reached. adapters/config checks them.
type Options struct {
	Endpoint             string      // an http or https URL without a path
	Region               string      // of the bucket; empty: it is asked for
	Bucket               string      // it must exist
	Prefix               string      // of every object, with a slash at its end; nothing else may lie below it
	AccessKey, SecretKey string      // both empty: what the environment, ~/.aws or the machine's role offers
	TLS                  *tls.Config // for https; nil: the system's authorities
	ClusterID            string      // of the registry

	// Credentials, if not nil, replaces AccessKey, SecretKey and TLS, so that they can be rotated while the log is open.
	Credentials stores.Credentials
}

// bucket is a part of a bucket as stores.Cells.
type bucket struct {
	options   Options
	client    *minio.Core
	transport *transport
	keys      *credentials.Credentials
	unquoted  bool                  // If-Match takes an ETag without quotes; set by probe
	latest    atomic.Pointer[index] // that was read or written
	turn      *semaphore.Weighted   // held while the index is changed

	// lost has the names of the objects that were found lost since the last sweep. Each search of the audit trail would
	// otherwise ask for thousands of them.
	lost     sync.Map
	expiries expiries

	reads, writes latency

	ended context.Context // done when it is closed
	end   context.CancelFunc
	work  sync.WaitGroup
}

// Open is stores.Open for storage that writes on conditions. It makes an index if nothing is there yet.
func Open(ctx context.Context, o Options) (*stores.Log, error) {
	b, err := connect(o, 1) // a write that is repeated could find its own effect, and call it another's
	if err != nil {
		return nil, err
	}
	log, err := stores.Open(ctx, b, o.ClusterID, b.probe)
	if err != nil {
		return nil, fmt.Errorf("s3 %s, bucket %s: %w", o.Endpoint, o.Bucket, err)
	}
	b.work.Go(b.tidy)
	return log, nil
}

// connect prepares a client that sends each request at most attempts times.
func connect(o Options, attempts int) (*bucket, error) {
	at, err := url.Parse(o.Endpoint)
	if err != nil {
		return nil, store.Unfitf("the endpoint is not a valid URL: %v", err)
	}
	if o.Credentials == nil {
		o.Credentials = stores.Secrets{AccessKey: o.AccessKey, Password: o.SecretKey, TLS: o.TLS}
	}
	b := &bucket{options: o, turn: semaphore.NewWeighted(1), transport: &transport{credentials: o.Credentials, dial: dial}}
	b.latest.Store(&index{StoredIndex: &logpb.StoredIndex{}})
	b.ended, b.end = context.WithCancel(context.Background())
	b.keys = keysOf(b.ended, o.Credentials)
	b.client, err = minio.NewCore(at.Host, &minio.Options{
		Creds: b.keys, Secure: at.Scheme == "https", Region: o.Region, Transport: b.transport, MaxRetries: attempts,
	})
	if err != nil {
		return nil, store.Unfitf("%v", err)
	}
	return b, nil
}

// Close is part of stores.Cells.
func (b *bucket) Close() error {
	b.end()
	b.work.Wait()
	b.transport.current().CloseIdleConnections()
	return nil
}

func (b *bucket) object(name string) string { return strings.TrimPrefix(b.options.Prefix, "/") + name }

// batchName is drawn, since others write batches at the same time.
func (b *bucket) batchName() string { return b.object("cells/" + rand.Text()) }
