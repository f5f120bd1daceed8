package summary_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/summary"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestOnlyLiveWorkersOfOneSetShareAnAddress(t *testing.T) {
	type workers = []registry.SessionStatus
	now := time.Unix(1_790_000_000, 0)
	worker := func(set, address string, age time.Duration) registry.SessionStatus {
		return registry.SessionStatus{Address: address, TTL: 20 * time.Second, ResponsiveSinceWall: now.Add(-age).UnixNano(), Stands: []*logpb.Stand{
			{Selector: &logpb.Selector{Kind: core.KindShard, Namespace: set}},
			{Selector: &logpb.Selector{Kind: core.KindShard, Labels: map[string]string{core.LabelNamespace: set}}},
		}}
	}
	at := func(address string) registry.SessionStatus { return worker("orders", address, time.Hour) }
	silent, suspended, hasty := at("a:1"), at("a:1"), worker("orders", "a:1", 8*time.Second)
	silent.Noted, suspended.SuspendedAt, hasty.TTL = true, 7, time.Second
	for name, c := range map[string]struct {
		workers workers
		want    string
	}{
		"separate ports":               {workers{at("a:1"), at("a:2")}, "0 []"},
		"no addresses":                 {workers{at(""), at("")}, "0 []"},
		"another set":                  {workers{at("a:1"), worker("carts", "a:1", time.Hour)}, "0 []"},
		"one port":                     {workers{at("a:1"), at("a:2"), at("a:1"), at("a:1")}, "3 [a:1]"},
		"many hosts":                   {workers{at("d:1"), at("d:1"), at("c:1"), at("c:1"), at("b:1"), at("b:1"), at("a:1"), at("a:1")}, "8 [a:1 b:1 c:1]"},
		"a restart":                    {workers{at("a:1"), worker("orders", "a:1", 10*time.Second)}, "0 []"},
		"a restart with a shorter TTL": {workers{at("a:1"), hasty}, "0 []"},
		"an unresponsive predecessor":  {workers{silent, at("a:1")}, "0 []"},
		"a suspended predecessor":      {workers{suspended, at("a:1")}, "0 []"},
		"a predecessor that lives on":  {workers{at("a:1"), worker("orders", "a:1", 12*time.Second)}, "2 [a:1]"},
	} {
		set := &controlpb.SetStatus{Name: "orders"}
		(&summary.Summary{Sets: []*controlpb.SetStatus{set, {Name: "carts"}}}).FindSharedAddresses(c.workers, now)
		if got := fmt.Sprint(set.GetSharingWorkers(), set.GetSharedAddresses()); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
