//go:build setup

package clients_test

import (
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// Each worker is refused with 601 shards. It can then use another count, which shows that no shard was declared.
func TestPackagesAreRefusedASetBeyondTheQuota(t *testing.T) {
	t.Parallel()
	const (
		python = `
import leadership, threading
try:
    leadership.Shards("python", 601).run(ttl=60)
except leadership.Refused as refusal:
    print(refusal.code, refusal, flush=True)
stop = threading.Event()
leadership.Shards("python", 1).run(ttl=60, drain=0, stop=stop, gained=lambda shard, lease: stop.set())
`
		node = `
import { Shards } from './package/dist/esm/index.js'
await new Shards('node', 601, { ttl: 60_000 }).run({}).catch(refusal => console.log(refusal.code, refusal.message))
const stop = new AbortController()
await new Shards('node', 1, { ttl: 60_000 }).run({ drain: 0, signal: stop.signal, gained: () => stop.abort() })
`
	)
	c := harness.New(t, harness.Options{Nodes: 1, Settings: grants + "limits: {scopesPerMember: 600}\n"})
	dir := (&worker{t: t, id: "billing"}).writeCluster(c, func(address string) string { return address })
	for _, cmd := range []*exec.Cmd{pythonProgram(t, python), nodePackageProgram(t, node)} {
		ctx, cancel := context.WithTimeout(t.Context(), harness.Within(time.Minute))
		bounded := exec.CommandContext(ctx, cmd.Path, cmd.Args[1:]...)
		bounded.Dir, bounded.Env = cmd.Dir, append(cmd.Env, client.ClusterVariable+"="+dir)
		got := outputOf(t, bounded)
		if cancel(); !strings.HasPrefix(got, "limit ") || !strings.Contains(got, "use fewer shards") || !strings.Contains(got, "limits.scopesPerMember") {
			t.Errorf("%s printed %q", cmd.Path, got)
		}
	}
}
