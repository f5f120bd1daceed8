//go:build setup

package recovery_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// A cluster and a registry in direct mode share one etcd, so that its revisions are written only once.
func TestAnEtcdWithoutCompactionFailsStatusUntilItIsCompacted(t *testing.T) {
	c := harness.New(t, harness.Options{Nodes: 1, Store: string(storeserver.Etcd), Settings: "leaseDuration: 30s\nmaxElectionWindow: 1m\nelectionTimeout: 10s\n"})
	c.AwaitRegistrar(10 * time.Second)
	d := &directStore{T: t, url: "etcd://" + c.Store.Address()}
	d.says(0, "leading job", "mesh run --scope job --once key -- true")
	want := func(what string, accused bool) {
		t.Helper()
		for _, registry := range [][]string{{"--cluster", c.ManifestPath()}, {"--store", d.url}} {
			harness.Await(t, 10*time.Second, what, func() error {
				out, err := harness.Omnirelay(append([]string{"status", "-o", "json"}, registry...)...).CombinedOutput()
				if (err != nil) != accused || strings.Contains(string(out), `"disk-full"`) != accused {
					return fmt.Errorf("status %v failed: %t\n%s", registry, err != nil, out)
				}
				return nil
			})
		}
	}
	want("a new etcd is healthy", false)

	other, err := clientv3.New(clientv3.Config{Endpoints: []string{c.Store.Address()}, Logger: zap.NewNop()})
	must(t, err)
	defer func() { _ = other.Close() }()
	var writers sync.WaitGroup
	for range 100 {
		writers.Go(func() {
			for range 500 {
				if _, err := other.Put(t.Context(), "/other", ""); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	writers.Wait()
	want("the missing compaction is reported", true)
	d.says(0, `code="disk-full",severity="warning",subject="etcd"`, "status -o prometheus")

	now, err := other.Get(t.Context(), "/other", clientv3.WithRev(1)) // fails if a node or copy has compacted etcd
	must(t, err)
	_, err = other.Compact(t.Context(), now.Header.Revision)
	must(t, err)
	want("the trouble ends", false)
}
