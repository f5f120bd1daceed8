// Package s3 keeps the log in object storage: Amazon S3, or another one that speaks its protocol and
// writes on conditions (docs/s3.md). One object, the index, holds the head and the newest cells, and
// is only replaced as long as it is the one that was read. Older cells lie in objects that never
// change, and that nobody sees before the index names them.
package s3

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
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
	headerWithin = 10 * time.Second       // before a connection that says nothing is given up
	agreeWithin  = 100 * time.Millisecond // to a conditional write, before its content is sent anyway
	connections  = 16
	roleWithin   = 2 * time.Second // each answer of the machine's role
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
}

// bucket is a part of a bucket as stores.Cells.
type bucket struct {
	options   Options
	client    *minio.Core
	transport *http.Transport
	latest    atomic.Pointer[index] // that was read or written
	turn      *semaphore.Weighted   // held while the index is changed

	ended context.Context // done when it is closed
	end   context.CancelFunc
	work  sync.WaitGroup
}

// Open is stores.Open for storage that writes on conditions. It makes an index if nothing is there yet.
func Open(ctx context.Context, o Options) (*stores.Log, error) {
	b, err := connect(o)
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

func connect(o Options) (*bucket, error) {
	at, err := url.Parse(o.Endpoint)
	if err != nil {
		return nil, store.Unfitf("the endpoint is not a valid URL: %v", err)
	}
	b := &bucket{options: o, turn: semaphore.NewWeighted(1), transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: o.TLS, MaxIdleConnsPerHost: connections,
		IdleConnTimeout: time.Minute, ResponseHeaderTimeout: headerWithin, DisableCompression: true, ExpectContinueTimeout: agreeWithin,
		TLSNextProto: map[string]func(string, *tls.Conn) http.RoundTripper{}, // HTTP/2 would go on using a connection that is dead
	}}
	b.latest.Store(&index{StoredIndex: &logpb.StoredIndex{}})
	b.ended, b.end = context.WithCancel(context.Background())
	b.client, err = minio.NewCore(at.Host, &minio.Options{
		Creds: o.credentials(), Secure: at.Scheme == "https", Region: o.Region, Transport: asking{b.transport},
		MaxRetries: 1, // a write that is repeated could find its own effect, and call it another's
	})
	if err != nil {
		return nil, store.Unfitf("%v", err)
	}
	return b, nil
}

// asking sends the content of a conditional write only after the storage has agreed. Else it may close
// the connection on what it does not want, and its answer is lost.
type asking struct{ *http.Transport }

func (t asking) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPut && (r.Header.Get("If-Match") != "" || r.Header.Get("If-None-Match") != "") {
		r = r.Clone(r.Context())
		r.Header.Set("Expect", "100-continue")
	}
	return t.Transport.RoundTrip(r)
}

func (o *Options) credentials() *credentials.Credentials {
	if o.AccessKey != "" {
		return credentials.NewStaticV4(o.AccessKey, o.SecretKey, "")
	}
	return credentials.New(&offered{credentials.Chain{Providers: []credentials.Provider{
		&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}, &credentials.IAM{Client: &http.Client{Timeout: roleWithin}},
	}}})
}

// offered are credentials that were not written. Where there are none the library would go on
// without, and be denied: but the machine's role may only be late.
type offered struct{ credentials.Chain }

func (o *offered) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	v, err := o.Chain.RetrieveWithCredContext(cc)
	if err == nil && v.AccessKeyID == "" {
		err = errors.New("found no access key in the environment, in ~/.aws or in the machine's role: set accessKey and secretKeyFile, or wait for the role")
	}
	return v, err
}

// probe refuses storage that ignores conditions: two writers would overwrite each other.
func (b *bucket) probe(ctx context.Context) error {
	name, content := b.object("probe"), []byte("whether conditions of writes are kept")
	if _, err := b.put(ctx, name, content, anyTag); err != nil {
		return err
	}
	for _, tag := range []string{noTag, "00000000000000000000000000000000"} {
		if _, err := b.put(ctx, name, content, tag); err == nil || minio.ToErrorResponse(err).Code == minio.NotImplemented {
			return store.Unfitf("the storage ignores conditional writes (If-Match, If-None-Match): use storage that supports them; see docs/s3.md")
		} else if !errors.Is(err, errOther) {
			return err
		}
	}
	return nil
}

// Close is part of stores.Cells.
func (b *bucket) Close() error {
	b.end()
	b.work.Wait()
	b.transport.CloseIdleConnections()
	return nil
}

func (b *bucket) object(name string) string { return strings.TrimPrefix(b.options.Prefix, "/") + name }

// batchName is drawn, since others write batches at the same time.
func (b *bucket) batchName() string { return b.object("cells/" + rand.Text()) }
