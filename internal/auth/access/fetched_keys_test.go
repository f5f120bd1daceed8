package access

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/issuerkeys"
	"github.com/omnirelay/leadership/internal/auth/trust"
	"github.com/omnirelay/leadership/internal/testkit/issuertest"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// fetching is a node that discovers the keys of an issuer, which begins with the key "old".
type fetching struct {
	*Authenticator
	t       *testing.T
	options Options
	issuer  *issuertest.Issuer
}

func withFetching(t *testing.T, test func(*testing.T, *fetching)) {
	virtual.Test(t, func(t *testing.T) {
		f := &fetching{t: t, issuer: issuertest.Start(t, issuertest.Set("old"))}
		f.options = Options{Cluster: testCluster, now: time.Now, Machine: issuerkeys.Machine{DataDir: t.TempDir(), Dial: f.issuer.Dial},
			Issuers: []Issuer{{Name: "sso", Issuer: issuertest.URL, JWKSCA: f.issuer.CAFile}}, Entries: []Entry{leads("sso", "sub:a", "a")}}
		f.restart()
		test(t, f)
	})
}

func (f *fetching) restart() {
	if f.Authenticator != nil {
		f.Close()
	}
	f.Authenticator = newAuthenticator(f.t, f.options)
	f.Start()
	time.Sleep(10 * time.Second)
}

func (f *fetching) reload() {
	if err := f.Set(f.options); err != nil {
		f.t.Fatal(err)
	}
	time.Sleep(time.Second)
}

func (f *fetching) show(key issuertest.Key) error {
	_, err := f.Authenticate(f.t.Context(), bearer(key.Token("a", testCluster)))
	return err
}

func (f *fetching) want(key issuertest.Key, code core.Code, within time.Duration) {
	f.t.Helper()
	began, got := time.Now(), core.CodeOK
	err := f.show(key)
	if err != nil {
		got = core.AsRefusal(err).Code
	}
	if got != code || time.Since(began) > within {
		f.t.Errorf("the key %s got %v after %v; want the code %q within %v", key, err, time.Since(began), code, within)
	}
}

func (f *fetching) file() string {
	files, _ := filepath.Glob(filepath.Join(f.options.Machine.DataDir, issuerkeys.Directory, "*"))
	if len(files) != 1 {
		f.t.Fatalf("the stored keys are %q", files)
	}
	return files[0]
}

func wantProblems(t *testing.T, a *Authenticator, want ...trust.Kind) {
	t.Helper()
	if got := a.Refresh(); !slices.EqualFunc(got, want, func(p trust.Problem, k trust.Kind) bool { return p.Kind == k }) {
		t.Errorf("got the problems %v, want %v", got, want)
	}
}

func TestKnownKeysOutlastTheirIssuerAndNeverWait(t *testing.T) {
	withFetching(t, func(t *testing.T, f *fetching) {
		f.issuer.Delay.Store(int64(time.Hour))
		f.restart()
		f.want("old", core.CodeOK, 0)
		time.Sleep(time.Minute)
		wantProblems(t, f.Authenticator, trust.FetchFailing)
		time.Sleep(time.Hour)
		f.want("old", core.CodeOK, 0)
		f.want("new", core.CodeUnavailable, 0)
		f.restart()
		wantProblems(t, f.Authenticator, trust.KeysOld)

		// Neither an unrelated edit nor an issuer with the same iss and without keys gets in the way.
		f.options.Issuers = []Issuer{{Name: "twin", Issuer: issuertest.URL, JWKS: issuertest.KeysURL, JWKSCA: f.issuer.CAFile}, f.options.Issuers[0]}
		f.options.Issuers[1].GroupsClaim = "roles"
		f.reload()
		f.want("old", core.CodeOK, 0)
		wantProblems(t, f.Authenticator, trust.KeysMissing, trust.KeysOld)
		f.issuer.Delay.Store(0)
		time.Sleep(time.Minute + time.Second)
		wantProblems(t, f.Authenticator)
	})
}

func TestARefusedKeySetIsAProblemAtOnce(t *testing.T) {
	withFetching(t, func(t *testing.T, f *fetching) {
		for _, refused := range []string{`{"keys":[]}`, "<html>", "", "\x00"} {
			f.issuer.Publish([]byte(refused))
			f.reload()
			wantProblems(t, f.Authenticator, trust.KeysOld)
			f.want("old", core.CodeOK, 0)
			f.issuer.Down.Store(true) // an outage must not hide the refusal
			time.Sleep(time.Minute)
			wantProblems(t, f.Authenticator, trust.KeysOld)
			f.issuer.Down.Store(false)
			f.issuer.Publish(issuertest.Set("old"))
			time.Sleep(2 * time.Minute)
			wantProblems(t, f.Authenticator)
		}
	})
}

func TestStoredKeysAreDiscarded(t *testing.T) {
	edit := func(from, to string) func(*fetching) {
		return func(f *fetching) {
			data, _ := os.ReadFile(f.file())
			writeKeys(f.t, f.file(), bytes.Replace(data, []byte(from), []byte(to), 1))
			f.restart()
			wantProblems(f.t, f.Authenticator, trust.KeysMissing, trust.KeysNotStored)
		}
	}
	for name, discard := range map[string]func(*fetching){
		"by deleting their file": func(f *fetching) { os.RemoveAll(f.file()); f.reload() },
		"with their URL":         func(f *fetching) { f.options.Issuers[0].JWKS = issuertest.KeysURL; f.restart() },
		"for good": func(f *fetching) {
			for _, f.options.Issuers[0].JWKS = range []string{issuertest.KeysURL, ""} {
				f.reload()
			}
		},
		"in an unknown format": edit(`"format":1`, `"format":2`),
		"of another origin":    edit(`"origin":"`, `"origin":"0`),
		"if damaged":           edit("{", ""),
	} {
		t.Run(name, func(t *testing.T) {
			withFetching(t, func(t *testing.T, f *fetching) {
				f.issuer.Down.Store(true)
				discard(f)
				f.want("old", core.CodeUnavailable, 0)
				if _, err := f.Authenticate(t.Context(), showing(&x509.Certificate{NotAfter: start, URIs: []*url.URL{{Scheme: "spiffe", Host: testCluster, Path: "/client/read"}}})); err != nil {
					t.Errorf("a certificate depends on the issuer: %v", err)
				}
				f.issuer.Down.Store(false)
				time.Sleep(time.Minute)
				f.want("old", core.CodeOK, 0)
				wantProblems(t, f.Authenticator)
				f.file()
			})
		})
	}
}

func TestUnknownKeysDoNotKeepOutANewOne(t *testing.T) {
	withFetching(t, func(t *testing.T, f *fetching) {
		f.issuer.Delay.Store(int64(100 * time.Millisecond))
		for i := range 40 { // the new key appears before, during and after the other caller's fetch
			var other sync.WaitGroup
			other.Go(func() { wantDenied(t, f.show("made-up"), true, "no known key") })
			time.Sleep(time.Duration(i) * 40 * time.Millisecond)
			key := issuertest.Key(fmt.Sprint("new-", i))
			f.issuer.Publish(issuertest.Set(key))
			f.want(key, core.CodeOK, 1500*time.Millisecond)
			other.Wait()
		}
	})
}

func TestASlowIssuerGetsFewerRequests(t *testing.T) {
	for delay, most := range map[time.Duration]int64{0: 61, time.Second: 13, time.Hour: 3} {
		withFetching(t, func(t *testing.T, f *fetching) {
			f.options.Issuers[0].JWKS = issuertest.KeysURL
			f.restart()
			f.issuer.Delay.Store(int64(delay))
			f.issuer.Fetches.Store(0)
			var callers sync.WaitGroup
			for range 300 {
				callers.Go(func() { _ = f.show("made-up") })
				time.Sleep(time.Minute / 300)
			}
			if got := f.issuer.Fetches.Load(); got == 0 || got > most {
				t.Errorf("an issuer that takes %v got %d requests in a minute, want 1 to %d", delay, got, most)
			}
			callers.Wait()
		})
	}
}

func TestAWithdrawnKeyEndsItsStreams(t *testing.T) {
	withFetching(t, func(t *testing.T, f *fetching) {
		stream := openStream(t, f.Authenticator, bearer(issuertest.Key("old").Token("a", testCluster)))
		for _, harmless := range [][]byte{nil, []byte("<html>"), []byte(`{"keys":[]}`), issuertest.Set("new", "old")} {
			f.issuer.Publish(harmless)
			if time.Sleep(issuerkeys.RefreshEvery); stream.Err() != nil {
				t.Fatalf("%q ended the stream: %v", harmless, context.Cause(stream))
			}
		}
		f.issuer.Publish(issuertest.Set("new"))
		time.Sleep(issuerkeys.RefreshEvery + time.Second)
		wantDenied(t, context.Cause(stream), true, "no known key")
		f.issuer.Down.Store(true)
		f.restart()
		f.want("old", core.CodeUnavailable, 0)
	})
}

func openStream(t *testing.T, a *Authenticator, e Evidence) context.Context {
	t.Helper()
	limiter, err := NewLimiter(Limits{RequestsPerSecond: 10, Burst: 10, StreamsPerCaller: 1, SessionsPerMember: 1})
	if err != nil {
		t.Fatal(err)
	}
	ctx, err := Gate{a, limiter}.Enter(t.Context(), e)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := Follow(ctx, nil)
	t.Cleanup(stop)
	return ctx
}
