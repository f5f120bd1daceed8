//go:build setup

package clients_test

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// leaderPrograms returns a leader for each client, which use a cluster file and lead below a prefix.
func leaderPrograms(t *testing.T, f *client.Cluster, prefix string) []*exec.Cmd {
	programs := []*exec.Cmd{
		pythonProgram(t, strings.Replace(pythonLeader, "ttl=2", "ttl=10", 1)), nodePackageProgram(t, strings.Replace(nodeLeader, "2000", "10000", 1)),
		harness.Omnirelay("run", "--ttl", "10s", "--scope", prefix+"/command", "--", "sleep", "600"),
	}
	for _, cmd := range programs {
		cmd.Env = append(cmd.Environ(), "OMNIRELAY_CLUSTER="+f.Path, "PREFIX="+prefix, "OMNIRELAY_WITNESS=off")
	}
	return programs
}

// The leaders that were not renewed show that the old CA is gone, and that a TTL has passed since.
func TestReplacingACAEndsOnlyTheLeasesOfOldCertificates(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	for _, name := range []string{"renewed", "revoked"} {
		for _, cmd := range leaderPrograms(t, c.clusterFile(t, "member", c.issue(t, name, "reports", time.Hour)), "reports/"+name) {
			harness.Start(t, cmd)
		}
	}
	reader := controlpb.NewLeadershipRegistryServiceClient(clientOf(t, c.clusterFile(t, "member", c.issue(t, "reader", "sub:account:a", time.Hour)), 0))
	awaitFences := func(want int) map[string]int64 {
		fences := map[string]int64{}
		harness.Await(t, within, "the leaders", func() error {
			answer, err := reader.ListLeaders(t.Context(), &controlpb.ListLeadersRequest{})
			clear(fences)
			for _, token := range answer.GetTokens() {
				if token.GetLeaderId() == "reports" {
					fences[token.GetScope()] = token.GetFenceToken()
				}
			}
			if err == nil && len(fences) != want {
				return fmt.Errorf("got %v, want %d leaders", fences, want)
			}
			return err
		})
		return fences
	}
	before, old := awaitFences(6), c.sign(t, c.ca, c.key)
	_, c.key, _ = ed25519.GenerateKey(nil)
	next := c.sign(t, c.ca, c.key)
	c.save(t, "ca.pem", slices.Concat(old, next))
	c.issue(t, "renewed", "reports", time.Hour)
	c.save(t, "ca.pem", next)
	maps.DeleteFunc(before, func(scope string, _ int64) bool { return strings.Contains(scope, "revoked") })
	if after := awaitFences(3); !maps.Equal(before, after) {
		t.Errorf("the fences went from %v to %v", before, after)
	}
}

func TestARevokedCommandPrintsTheRefusal(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	file := c.clusterFile(t, "member", c.issue(t, "revoked", "reports", time.Hour))
	active := c.save(t, "ca.pem", c.sign(t, c.ca, c.key))
	_, c.key, _ = ed25519.GenerateKey(nil)
	next := c.save(t, "next.pem", c.sign(t, c.ca, c.key))
	out, code := harness.Output(t, 10*within, "omnirelay", "run", "--cluster", file.Path, "--ttl", "6s", "--scope", "reports/a", "--",
		"sh", "-c", `mv "$0" "$1" && exec sleep 600`, next, active)
	t.Log(out)
	if code != 3 || !strings.Contains(out, "omnirelay: no node serves this process: ") {
		t.Errorf("got exit code %d, want 3 and the node's refusal", code)
	}
}

func TestEveryClientSaysWhyItsCredentialIsUnusable(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	for words, credential := range map[string]*client.ClusterClient{
		"at most 32768 are allowed":          c.issue(t, "large", "sub:a", time.Hour, strings.Repeat("x", 30_000)),
		`because the claim "groups" is`:      c.issue(t, "groups", "sub:a", time.Hour),
		"opaque and encrypted tokens cannot": {TokenFile: c.save(t, "opaque", []byte("opaque"))},
		"has no SPIFFE id, subject or DNS":   c.issue(t, "nameless", "", time.Hour),
	} {
		for _, cmd := range leaderPrograms(t, c.clusterFile(t, "member", credential), "a") {
			var out strings.Builder
			cmd.Stdout, cmd.Stderr = &out, &out
			must(t, cmd.Start())
			late := time.AfterFunc(10*within, func() { cmd.Process.Kill() })
			if err := cmd.Wait(); !late.Stop() || err == nil || !strings.Contains(out.String(), words) {
				t.Errorf("%s ended with %v, want %q: %s", cmd.Path, err, words, &out)
			}
		}
	}
}

func TestTheStatusReportsGrantsThatWereNotReloaded(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	text, err := os.ReadFile(c.Nodes[0].Config)
	must(t, err)
	must(t, os.WriteFile(c.Nodes[0].Config, bytes.Replace(text, []byte("group:sre"), []byte("group:ops"), 1), 0o600))
	for command, want := range map[string]int{"status": 1, "status --nodes": 0} {
		harness.Await(t, within, command, func() error {
			out, code := harness.Output(t, within, "omnirelay", append(strings.Fields(command), "--cluster", c.ManifestPath(), "-o", "json")...)
			if code != want || !strings.Contains(out, "reload-needed") {
				return fmt.Errorf("exit code %d: %s", code, out)
			}
			return nil
		})
	}
}
