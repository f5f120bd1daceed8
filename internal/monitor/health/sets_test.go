package health

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"

	"github.com/omnirelay/leadership/wire/controlpb"
)

func parseStatus(t *testing.T, text string) *controlpb.ReadStatusResponse {
	t.Helper()
	status := &controlpb.ReadStatusResponse{}
	if err := prototext.Unmarshal([]byte(text), status); err != nil {
		t.Fatal(err)
	}
	return status
}

func TestTheLargestOutageComesFirst(t *testing.T) {
	v := wantTroubles(t, parseStatus(t, `vacant_scopes: 1304 set_count: 3
		vacancies {id: "shard/carts/0000"}
		other_vacancies {id: "a" vacancy {reason: "nobody-stands"}} other_vacancies {id: "b" vacancy {reason: "nobody-stands"}}
		other_vacancies {id: "c" vacancy {reason: "nobody-stands"}}
		sets {name: "orders" shards: 1000 vacant: 1000 causes {reason: "nobody-stands" shards: 1000}}
		sets {name: "carts" shards: 4096 open: 3795 queued: 300 vacant: 1 processes: 2 smallest_share: 1897 largest_share: 1898
			causes {reason: "queued" shards: 300} causes {reason: "at-capacity" shards: 1}}`),
		"orders: 1,000 of 1,000 shards have no candidate -> start the workers", "carts: 300 of 4,096 shards are queued",
		"a, b and c have no leader", "carts: 1 of 4,096 shards has no leader: the candidates have as many shards as")
	if got := v.Sets[1].Text; got != "3,795 of 4,096 shards open, 300 queued, 1 vacant; 2 processes lead 1,897 to 1,898 each" || len(v.Notes) != 1 {
		t.Errorf("got the line %q and the notes %q", got, v.Notes)
	}
}

func TestABadReleaseIsOneProblem(t *testing.T) {
	const stalled = `troubled_workers {member_id: "a" unopened_count: 1 unopened: "shard/orders/0001"}
		troubled_workers {member_id: "b" unopened_count: 1 unopened: "shard/orders/0002"}`
	wantTroubles(t, parseStatus(t, stalled+`sets {name: "orders" shards: 64 stalled: 24 stalled_processes: 12 stalled_for {seconds: 15}
		shares {member_id: "a"} shares {member_id: "b"} shares {member_id: "c"}}`),
		"orders: 24 of 64 shards are stalled: 12 processes (a, b, c, ...) have not opened them after up to 15s")
	wantTroubles(t, parseStatus(t, stalled), "a leads shard/orders/0001, but", "b leads shard/orders/0002, but") // from a node before 0.8
	wantTroubles(t, parseStatus(t, `failing_worker_count: 30 troubled_workers: [{member_id: "a"}, {member_id: "b"}, {member_id: "c"}]`),
		"30 processes (a, b, c, ...) keep failing")
}

func TestTheSummaryChangesNoExitCode(t *testing.T) {
	const fine = `sets {name: "orders" shards: 4 open: 1 opening: 1 cordoned: 1 idle: 1}`
	wantTroubles(t, parseStatus(t, fine))
	wantTroubles(t, parseStatus(t, fine+`vacant_scopes: 5`), "5 more scopes have no leader")
	wantTroubles(t, parseStatus(t, fine+`troubled_workers {member_id: "a" unopened_count: 1 unopened: "tenant/1"}`), "a leads tenant/1, but")
}

func TestALostZoneIsCountedBeyondTheListedProcesses(t *testing.T) {
	wantTroubles(t, parseStatus(t, `ailing_process_count: 167 ailing_processes {member_id: "a" health: "suspect"}`), "in all, 167 are suspect")
}

func TestAStaleSummarySaysSo(t *testing.T) {
	v := Advisor{}.Judge([]View{{Name: "a", Status: parseStatus(t, `stale: "no registrar" sets {shards: 2 open: 2}`)}}, noon)
	if got := v.Sets[0].Text; got != "unknown, because no node is ready" || v.Known {
		t.Errorf("got %q", got)
	}
}

func TestAnOutageLastsWhileTheNextLeaderTries(t *testing.T) {
	since := fmt.Sprintf("{seconds: %d}", noon.Add(-3*time.Minute).Unix())
	for status, want := range map[string]string{
		`sets {name: "a" shards: 2 opening: 1 failing {count: 1 examples: "shard/a/1" attempts: 20 since ` + since + `}}`: "began 3 minutes ago, and 20 attempts",
		`sets {name: "a" shards: 2 opening: 1 unserved_since ` + since + `}`:                                              "a: 1 of 2 shards is still opening",
		`other_failing {count: 1 examples: "global-control"}`:                                                             "global-control is not served",
	} {
		wantTroubles(t, parseStatus(t, status), want)
	}
}

func TestAClusterWithoutShardsOrJobsIsHealthy(t *testing.T) {
	if v := wantTroubles(t, parseStatus(t, "")); v.State != Healthy || !v.Known {
		t.Errorf("got %+v", v)
	}
}

func TestOpenShardsInACrashLoopAreMarked(t *testing.T) {
	v := wantTroubles(t, parseStatus(t, `sets {name: "a" shards: 16 open: 16 failing {count: 8 examples: "shard/a/0"}}`), "a: 8 of 16 shards are not served")
	if got := v.Sets[0].Text; got != "16 of 16 shards open, but 8 failing until a leader lasts a minute" {
		t.Errorf("got the line %q", got)
	}
}
