package s3

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/omnirelay/leadership/adapters/stores"
)

const (
	roleWithin    = 2 * time.Second        // each answer of the machine's role
	refreshWithin = 100 * time.Millisecond // how long a refresh may delay requests that have usable keys
	refreshPause  = 5 * time.Second        // between failed refreshes, while the keys are usable
)

// keysOf returns the configured keys or, if there are none, those that the machine offers.
func keysOf(life context.Context, c stores.Credentials) *credentials.Credentials {
	if c.Current().AccessKey != "" {
		return credentials.New(configured{c})
	}
	role := &http.Client{Timeout: roleWithin, Transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: dial, DisableKeepAlives: true, // refreshes are minutes apart
	}}
	return offeredBy(life, &credentials.EnvAWS{}, &credentials.FileAWSCredentials{}, &credentials.IAM{Client: role})
}

// offeredBy returns the keys of the first source that has any.
func offeredBy(life context.Context, sources ...credentials.Provider) *credentials.Credentials {
	return credentials.New(&offered{sources: &credentials.Chain{Providers: sources}, life: life})
}

// configured provides the current keys for each request.
type configured struct{ stores.Credentials }

func (configured) IsExpired() bool { return true }

func (c configured) Retrieve() (credentials.Value, error) {
	s := c.Current()
	return credentials.Value{AccessKeyID: s.AccessKey, SecretAccessKey: s.Password, SignerType: credentials.SignatureV4}, nil
}

func (c configured) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return c.Retrieve()
}

// offered provides keys that are not configured. It refreshes them in the background, and keeps the last good ones
// until they expire. The mutex of [credentials.Credentials] guards it.
type offered struct {
	sources credentials.Provider
	life    context.Context // ends a refresh

	keys    credentials.Value
	err     error // of the latest refresh
	began   time.Time
	pending chan refreshed // nil unless a refresh is in progress, or its result is unread
}

type refreshed struct {
	keys credentials.Value
	err  error
}

// errNoKeys replaces the anonymous request that the library would make, because the machine's role may only be late.
var errNoKeys = errors.New("found no access key in the environment, in ~/.aws or in the machine's role: " +
	"set accessKey and secretKeyFile, or wait for the role")

func (o *offered) IsExpired() bool { return o.pending != nil || o.err != nil || o.sources.IsExpired() }

func (o *offered) Retrieve() (credentials.Value, error) {
	return o.RetrieveWithCredContext(&credentials.CredContext{})
}

func (o *offered) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	if o.pending == nil && (o.err == nil || !o.usable() || time.Since(o.began) >= refreshPause) {
		o.startRefresh(*cc)
	}
	if o.pending != nil {
		o.awaitRefresh(cmp.Or(cc.Context, o.life))
	}
	if !o.usable() {
		return credentials.Value{}, cmp.Or(o.err, errNoKeys)
	}
	return o.keys, nil
}

func (o *offered) usable() bool {
	return o.keys.AccessKeyID != "" && (o.keys.Expiration.IsZero() || time.Now().Before(o.keys.Expiration))
}

func (o *offered) startRefresh(cc credentials.CredContext) {
	result := make(chan refreshed, 1)
	o.pending, o.began, cc.Context = result, time.Now(), o.life
	go func() {
		keys, err := o.sources.RetrieveWithCredContext(&cc)
		if err == nil && keys.AccessKeyID == "" {
			err = errNoKeys
		}
		result <- refreshed{keys, err}
	}()
}

// awaitRefresh takes the result of the refresh. While the current keys are usable, it waits only briefly.
func (o *offered) awaitRefresh(ctx context.Context) {
	var late <-chan time.Time
	if o.usable() && len(o.pending) == 0 {
		late = time.After(refreshWithin - time.Since(o.began))
	}
	select {
	case r := <-o.pending:
		o.pending, o.err = nil, r.err
		if r.err == nil {
			o.keys = r.keys
		}
	case <-late:
	case <-ctx.Done():
	}
}
