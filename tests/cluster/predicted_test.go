package cluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/faultproxy"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

const predictedTTL = 5 * time.Second

var predictedCauses = []string{"leader-killed", "leader-paused", "leader-isolated"}

// TestSimrunPredictsRealFailovers kills, pauses and isolates real leaders, and times each fault until a guarded
// resource accepts an effect of the successor. The medians must be within 15 % of what simrun sla predicts from the
// same configuration. With -short, one leader of each kind must only be in the right order of magnitude.
func TestSimrunPredictsRealFailovers(t *testing.T) {
	t.Parallel()
	leaders := 5
	agrees := func(got, predicted time.Duration) bool { return math.Abs(float64(predicted)/float64(got)-1) <= 0.15 }
	if testing.Short() {
		leaders = 1
		agrees = func(got, predicted time.Duration) bool { return got > predicted/2 && got < harness.Within(predicted) }
	}
	c := harness.New(t, harness.Options{Settings: fmt.Sprintf(`leaseDuration: %v
maxElectionWindow: 10s
rebalanceInterval: "off"
access:
  grants:
    - {match: "spiffe://cluster-test/member/*", scopes: ["job/*"]}
`, predictedTTL)})
	predicted := predictMedians(t, c.Nodes[0].Config)
	gaps := measureFailovers(t, c, leaders)
	for _, cause := range predictedCauses {
		t.Logf("FIGURE %s: predicted p50=%v, measured %s", cause, predicted[cause], distribution(gaps[cause]))
		if got := slices.Sorted(slices.Values(gaps[cause]))[leaders/2]; !agrees(got, predicted[cause]) {
			t.Errorf("%s: the median is %v, but simrun predicts %v", cause, got, predicted[cause])
		}
	}
}

func predictMedians(t *testing.T, config string) map[string]time.Duration {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "run", "../../cmd/simrun", "sla", "--config", config, "--report", "json",
		"--scopes", "3", "--zones", "1", "--rtt", "200us", "--samples", "30", "--cause", strings.Join(predictedCauses, ","))
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	var report struct {
		Causes []struct {
			Cause string
			P50Ms float64
		}
	}
	if err = errors.Join(err, json.Unmarshal(out, &report)); err != nil {
		t.Fatalf("simrun sla: %v\n%s", err, &stderr)
	}
	medians := map[string]time.Duration{}
	for _, c := range report.Causes {
		medians[c.Cause] = time.Duration(c.P50Ms) * time.Millisecond
	}
	return medians
}

// victim is a process that leads one scope until its fault hits it.
type victim struct {
	cause, scope string
	process      *harness.Process
	network      *faultproxy.Proxy // its only path to the cluster
	hitAt        time.Time
}

// measureFailovers hits a number of leaders with each cause, and returns the gaps by cause.
func measureFailovers(t *testing.T, c *harness.Cluster, leaders int) map[string][]time.Duration {
	t.Helper()
	var victims []*victim
	for i := range leaders {
		for _, cause := range predictedCauses {
			victims = append(victims, startVictim(t, c, cause, fmt.Sprintf("%s-%d", cause, i)))
			defer victims[len(victims)-1].process.Kill()
		}
	}
	resource, byScope := harness.StartResource(t), map[string]*victim{}
	for _, v := range victims {
		byScope[v.scope] = v
		harness.Await(t, 20*time.Second, "a leader of "+v.scope, func() error {
			all, err := c.Nodes[0].Leaders()
			if token := all.ByScope[v.scope]; err != nil || token.FenceToken == 0 {
				return errors.Join(err, errors.New("it has none"))
			}
			return nil
		})
	}
	gained, stop := startSuccessor(t, c, "successor", victims)
	defer stop()

	// The faults are spread over one keepalive interval, as the simulated ones are.
	pace := time.NewTicker(core.KeepaliveInterval(predictedTTL) / time.Duration(len(victims)))
	defer pace.Stop()
	for _, v := range victims {
		<-pace.C
		v.hit()
	}
	gaps, overdue := map[string][]time.Duration{}, time.After(harness.Within(4*predictedTTL))
	for len(byScope) > 0 {
		select {
		case token := <-gained:
			if v := byScope[token.Scope]; v != nil && resource.Act(harness.Effect{Scope: token.Scope, Fence: token.Fence}) == "" {
				gaps[v.cause] = append(gaps[v.cause], time.Since(v.hitAt))
				delete(byScope, token.Scope)
			}
		case <-overdue:
			t.Fatalf("%d scopes got no successor", len(byScope))
		}
	}
	return gaps
}

func (v *victim) hit() {
	v.hitAt = time.Now()
	switch v.cause {
	case "leader-killed":
		v.process.Signal(syscall.SIGKILL)
	case "leader-paused":
		v.process.Signal(syscall.SIGSTOP)
	default:
		v.network.Isolate(true)
	}
}

func startVictim(t *testing.T, c *harness.Cluster, cause, id string) *victim {
	t.Helper()
	network, err := faultproxy.New(c.Nodes[0].GRPC)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(network.Close)
	v := &victim{cause: cause, scope: "job/" + id, network: network}
	text, err := json.Marshal(memberOptions{
		ID: id, Cluster: c.Authority.Cluster(), TLS: memberFiles(t, c, id), Scopes: []string{v.scope}, TTL: predictedTTL,
		Endpoints: []string{network.Address()}, OnlyEndpoints: true, Prefer: transport.OnlyHTTP2,
	})
	self, selfErr := os.Executable()
	if err = errors.Join(err, selfErr); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), memberEnv+"="+string(text))
	v.process = harness.Start(t, cmd)
	return v
}

// startSuccessor campaigns for the scopes of all victims, and returns the tokens that it gains.
func startSuccessor(t *testing.T, c *harness.Cluster, id string, victims []*victim) (_ <-chan client.Token, stop func()) {
	t.Helper()
	m, err := client.New(client.Options{MemberID: id, Cluster: c.Authority.Cluster(), Endpoints: []string{c.Nodes[1].GRPC},
		TLS: memberFiles(t, c, id), TTL: predictedTTL, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	var scopes []client.Scope
	for _, v := range victims {
		scopes = append(scopes, client.Scope{ID: v.scope})
	}
	ctx, cancel := context.WithCancel(t.Context())
	gained, done := make(chan client.Token), make(chan error, 1)
	go func() {
		done <- m.Run(ctx, scopes, func(ctx context.Context, token client.Token) error {
			select {
			case gained <- token:
				<-ctx.Done()
			case <-ctx.Done():
			}
			return nil
		})
	}()
	return gained, func() {
		cancel()
		if err := errors.Join(<-done, m.Close()); err != nil {
			t.Logf("%s: %v", id, err)
		}
	}
}
