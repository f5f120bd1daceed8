//go:build setup

package transport_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// leader is a member that logs to a file, where its work writes "working" and "stopped".
type leader struct {
	name  string
	first string // the protocol with which it must begin
	log   *os.File
}

func (l leader) text() string {
	text, _ := os.ReadFile(l.log.Name())
	return string(text)
}

func (l leader) runSDK(t *testing.T, o client.Options) {
	o.Logger, o.Witness = slog.New(slog.NewTextHandler(l.log, nil)), client.NoWitness
	c, err := client.New(o)
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	go func() {
		_ = c.Run(t.Context(), []client.Scope{{ID: l.name}}, func(ctx context.Context, _ client.Token) error {
			o.Logger.Info("working")
			<-ctx.Done()
			o.Logger.Info("stopped")
			return nil
		})
	}()
}

// runCommand starts a command that works until the file exists.
func (l leader) runCommand(t *testing.T, file string, flags ...string) *harness.Process {
	cmd := harness.Omnirelay(append([]string{"run", "--verbose", "--no-witness", "--scope", l.name}, flags...)...)
	cmd.Args = append(cmd.Args, "--", "sh", "-c", `trap 'echo stopped; exit 1' TERM; echo working; until [ -e "$0" ]; do sleep 0.2; done`, file)
	cmd.Stdout, cmd.Stderr = l.log, l.log
	return harness.Start(t, cmd)
}

func TestALeaderKeepsItsDefaultLeaseWhenUDPIsCut(t *testing.T) {
	manifest, dir := harness.StartDev(t).Manifest, t.TempDir()
	t.Setenv(client.ClusterVariable, manifest)
	cluster, err := client.ReadCluster(manifest)
	must(t, err)
	var leaders []leader
	add := func(name, first string) leader {
		log, err := os.Create(filepath.Join(dir, name))
		must(t, err)
		t.Cleanup(func() { _ = log.Close() })
		leaders = append(leaders, leader{"cut/" + name, first, log})
		return leaders[len(leaders)-1]
	}
	finish := filepath.Join(dir, "finish")
	commands := []*harness.Process{
		add("run", transport.HTTP3).runCommand(t, finish, "--transport", "http3"),
		add("job", transport.HTTP3).runCommand(t, finish, "--transport", "http3", "--once", "key"),
		add("default-run", transport.HTTP2).runCommand(t, finish),
	}
	add("sdk", transport.HTTP3).runSDK(t, client.Options{Prefer: transport.HTTP3ThenHTTP2})
	add("one-node", transport.HTTP3).runSDK(t, client.Options{
		Prefer: transport.HTTP3ThenHTTP2, Endpoints: cluster.Endpoints()[:1], OnlyEndpoints: true, TLS: cluster.Member(),
	})
	add("default-sdk", transport.HTTP2).runSDK(t, client.Options{})
	for _, l := range leaders {
		poll.Within(t, patience, l.name+" works", func() bool { return strings.Contains(l.text(), "working") })
		if !strings.Contains(l.text(), "transport="+l.first) {
			t.Fatalf("%s does not use %s:\n%s", l.name, l.first, l.text())
		}
	}

	(&rig{t: t}).filter("meta l4proto udp drop")
	add("late", transport.HTTP2).runSDK(t, client.Options{Prefer: transport.HTTP3ThenHTTP2})
	time.Sleep(meshrun.DefaultTTL + slack) // every lease from before the cut expires
	for _, l := range leaders {
		if text := l.text(); strings.Contains(text, "stopped") || !strings.Contains(text, "transport="+transport.HTTP2) {
			t.Errorf("%s has not kept its lease over HTTP/2:\n%s", l.name, text)
		}
	}
	must(t, os.WriteFile(finish, nil, 0o600))
	for i, command := range commands {
		if code, err := command.AwaitExit(slack); code != 0 || err != nil {
			t.Errorf("%s has ended with %d, %v:\n%s", leaders[i].name, code, err, leaders[i].text())
		}
	}
}
