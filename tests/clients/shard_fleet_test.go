//go:build setup

package clients_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct/pgdirect"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

var (
	shardLanguages = []string{"go", "python3", "node"}
	listening      = regexp.MustCompile(`listening on (\S+);`)
)

// fleet is a registry with the workers of the set orders, which are the programs in testdata/shards.
type fleet struct {
	t        *testing.T
	keys     []string
	goWorker string
	env      []string // of workers
	flags    []string // of omnirelay
	caller   *client.Client
}

// shardWorker is a process of a fleet.
type shardWorker struct {
	*worker
	language string
}

func newFleet(t *testing.T, inDirectMode bool) *fleet {
	f := &fleet{t: t, goWorker: filepath.Join(t.TempDir(), "worker")}
	outputOf(t, exec.Command("go", "build", "-ldflags=-s", "-o", f.goWorker, "./testdata/shards"))
	for n := range 200 {
		f.keys = append(f.keys, fmt.Sprint("/", n), fmt.Sprint("/-Zoë 注文 ", n))
	}
	var err error
	if inDirectMode {
		server, startErr := storeserver.Start(t.Context(), storeserver.Options{Kind: storeserver.Postgres, Dir: t.TempDir()})
		must(t, startErr)
		t.Cleanup(server.Kill)
		url := storeserver.PostgresURL(server.Address())
		f.env, f.flags = []string{"OMNIRELAY_STORE=" + url, "OMNIRELAY_PROGRAM=" + harness.Omnirelay().Path}, []string{"--store", url}
		f.caller, err = pgdirect.Open(t.Context(), url, client.Options{MemberID: "caller", Witness: client.NoWitness})
	} else {
		c := harness.New(t, harness.Options{Nodes: 1, Settings: grants})
		path := memberCluster(t, c)
		f.env, f.flags = []string{"OMNIRELAY_CLUSTER=" + path}, []string{"--cluster", c.ManifestPath()}
		file, readErr := client.ReadCluster(path)
		must(t, readErr)
		f.caller, err = client.New(client.Options{Endpoints: file.Endpoints(), TLS: file.Member(), Witness: client.NoWitness})
	}
	must(t, err)
	t.Cleanup(func() { _ = f.caller.Close() })
	return f
}

// memberCluster returns a member's cluster file that also has the nodes' gRPC addresses, which Go needs.
func memberCluster(t *testing.T, c *harness.Cluster) string {
	path := filepath.Join((&worker{t: t, id: "orders"}).writeCluster(c, func(address string) string { return address }), client.ClusterFile)
	text, err := os.ReadFile(path)
	must(t, err)
	var file client.Cluster
	must(t, json.Unmarshal(text, &file))
	for i, n := range c.Nodes {
		file.Nodes[i].GRPC = n.GRPC
	}
	text, err = json.Marshal(file)
	must(t, err)
	must(t, os.WriteFile(path, text, 0o600))
	return path
}

func (f *fleet) omnirelay(args ...string) string {
	f.t.Helper()
	return outputOf(f.t, harness.Omnirelay(slices.Concat(args, f.flags, []string{"--timeout", harness.Within(within).String()})...))
}

func (f *fleet) declareByHand(count int) {
	args := []string{"mesh", "scopes", "declare"}
	for shard := range count {
		args = append(args, shardset.Scope("orders", shard))
	}
	f.omnirelay(args...)
}

// start starts a worker. count is a number, or "recipe" for the worker in the manual of 1.0.
func (f *fleet) start(language, count string) shardWorker {
	keys, err := json.Marshal(f.keys)
	must(f.t, err)
	w := &worker{t: f.t, id: language + " with " + count}
	program, args := f.goWorker, []string{count, string(keys)}
	if script, ok := languages[language]; ok {
		program, args = language, slices.Insert(args, 0, "testdata/shards/"+filepath.Base(script))
	}
	w.start(program, args, append(slices.Clone(f.env), "OMNIRELAY_WITNESS=off")...)
	return shardWorker{w, language}
}

func (w shardWorker) address() string {
	w.awaitText(";\n")
	return listening.FindStringSubmatch(w.said())[1]
}

func (w shardWorker) owned() (keys []string, err error) {
	if w.Ended() {
		w.t.Fatalf("%s has exited:\n%s", w.id, w.said())
	}
	answer, err := http.Get("http://" + w.address() + "/owned")
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	return keys, json.NewDecoder(answer.Body).Decode(&keys)
}

// awaitDivided waits until every worker owns keys, and every key has one owner. That must be the leader of the key's shard in Go.
func (f *fleet) awaitDivided(set *shards.Set, workers ...shardWorker) {
	f.t.Helper()
	harness.Await(f.t, within, "one owner for each key", func() error {
		var all []string
		for _, w := range workers {
			keys, err := w.owned()
			if err != nil || len(keys) == 0 {
				return fmt.Errorf("%s owns no key: %w\n%s", w.id, err, w.said())
			}
			for _, key := range keys {
				if owner, err := set.Owner(f.t.Context(), key); err != nil || owner.Address != w.address() {
					return fmt.Errorf("%s owns %q, but Go finds it at %q: %w", w.id, key, owner.Address, err)
				}
			}
			all = append(all, keys...)
		}
		if slices.Sort(all); !slices.Equal(all, slices.Sorted(slices.Values(f.keys))) {
			return fmt.Errorf("the workers own %d keys, and there are %d", len(all), len(f.keys))
		}
		return nil
	})
}

// post returns the answer to a call for a key.
func post(through http.RoundTripper, host, key string, header http.Header) (status int, text string, err error) {
	request, err := http.NewRequest(http.MethodPost, "http://"+host+key, strings.NewReader(""))
	if err != nil {
		return 0, "", err
	}
	request.Header = header
	answer, err := through.RoundTrip(request)
	if err != nil {
		return 0, "", err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	return answer.StatusCode, string(body), err
}
