//go:build setup

package recovery_test

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct/redisdirect"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	firstJobRefused = "first job is refused: Redis reports neither an append-only file nor a replica"
	notDurable      = string(health.StoreNotDurable)
)

func TestARedisWithoutPersistenceRefusesOnlyTheFirstJob(t *testing.T) {
	d := newDirectStore(t, storeserver.Redis)
	reported := func(want bool) {
		t.Helper()
		for _, format := range []string{"", " -o json", " -o prometheus"} {
			if out := d.says(0, "", "status"+format); strings.Contains(out, notDurable) != want {
				t.Errorf("status%s: want the trouble: %t\n%s", format, want, out)
			}
		}
	}
	t.Setenv(health.AcceptLossVariable, "0")
	d.says(0, "leading lock", "run --scope lock -- true")
	for _, job := range []string{"--once k", "--once k --no-wait", "--once k --ttl 4s --attempts 2", "--once-per 1200mo"} {
		d.says(1, health.AcceptLossVariable+"=1", "run --scope job "+job+" -- true")
	}
	d.says(1, firstJobRefused, "jobs done --scope job k")
	reported(false)

	t.Setenv(health.AcceptLossVariable, "1")
	d.says(0, "leading job", "run --scope job --once k -- true")
	reported(false)

	t.Setenv(health.AcceptLossVariable, "")
	d.says(0, "leading other", "run --scope other --once k -- true")
	reported(true)

	d.server.Kill()
	must(t, d.server.Restart(t.Context()))
	d.says(1, "omnirelay: store: the registry's "+firstJobRefused, "run --scope job --once k -- true")
}

func TestARunningCopyFollowsTheDurabilityOfRedis(t *testing.T) {
	t.Setenv(health.AcceptLossVariable, "")
	ctx, cancel := context.WithTimeout(t.Context(), harness.Within(commandWithin))
	defer cancel()
	server := startServer(t, storeserver.Redis, t.TempDir(), "--appendonly", "no", "--repl-diskless-sync-delay", "0")
	admin := goredis.NewClient(&goredis.Options{Addr: server.Address()})
	defer func() { _ = admin.Close() }()
	c, err := redisdirect.Open(ctx, "redis://"+server.Address(), client.Options{TTL: time.Minute, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness})
	must(t, err)
	defer c.Close()
	once := func() (bool, error) {
		return c.Once(ctx, client.Scope{ID: "job"}, "k", func(context.Context, client.Token) error { return nil })
	}
	awaitTrouble := func(want bool) {
		t.Helper()
		poll.Until(t, "the trouble follows the server", func() bool {
			status, err := controlpb.NewLeadershipMeshServiceClient(c).ReadStatus(ctx, &controlpb.ReadStatusRequest{})
			return err == nil && strings.Contains(status.String(), notDurable) == want
		})
	}

	_, taken := once()
	_, begun := controlpb.NewLeadershipJobServiceClient(c).BeginRun(ctx, &controlpb.BeginRunRequest{RequestId: "r", Session: 1, FenceToken: 1, Scope: "job", Key: "k"})
	_, announced := controlpb.NewLeadershipJobKeyServiceClient(c).AwaitKey(ctx, &controlpb.AwaitKeyRequest{
		Scope: "job", Key: "2026-01-01T00:00:00Z", Period: durationpb.New(time.Hour), Wait: durationpb.New(time.Millisecond),
	})
	for call, err := range map[string]error{"Once": taken, "BeginRun": begun, "AwaitKey": announced} {
		if err == nil || !strings.Contains(err.Error(), firstJobRefused) {
			t.Errorf("%s: %v", call, err)
		}
	}

	must(t, admin.ConfigSet(ctx, "appendonly", "yes").Err())
	if ran, err := once(); !ran || err != nil {
		t.Fatalf("right after the remedy: ran is %t, error %v", ran, err)
	}
	awaitTrouble(false)
	must(t, admin.ConfigSet(ctx, "appendonly", "no").Err())
	awaitTrouble(true)
	host, port, err := net.SplitHostPort(server.Address())
	must(t, err)
	replica := startServer(t, storeserver.Redis, t.TempDir(), "--appendonly", "no", "--replicaof", host, port)
	awaitTrouble(false)
	replica.Kill()
	awaitTrouble(true)
}
