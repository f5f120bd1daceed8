package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	lonely  = "no registrar: fewer than 2 of the 3 registry nodes can reach each other"
	damaged = "this node's log is damaged (checksum)"
	full    = "the store does not accept writes: OOM command not allowed"
	deposed = "no registrar: the last one stopped responding"
	tooOld  = "the registry is at protocol 9, and must be raised to 10"
)

var staleCodes = map[string]log.DoubtCode{
	lonely: log.NoRegistrar, deposed: log.NoRegistrar, damaged: log.LogDamaged, full: log.StoreRefusesWrites, tooOld: log.AwaitsRaise,
}

// answer is the status of one of the nodes a, b and c. Each character of reach says whether the registrar hears
// from that node: y, n, or ? if this node does not know. The registrar of a ready node is b.
func answer(name, store, stale, reach string) *controlpb.ReadStatusResponse {
	status := &controlpb.ReadStatusResponse{Node: name, ClusterId: "demo", Store: store, Stale: stale, StaleCode: string(staleCodes[stale])}
	for i, id := range []string{"a", "b", "c"} {
		n := &controlpb.Node{Name: id, Stage: "voter", GrpcAddress: id + ":1", Registrar: stale == "" && id == "b"}
		if reach[i] != '?' {
			n.Reachable = new(reach[i] == 'y')
		}
		status.Nodes = append(status.Nodes, n)
	}
	return status
}

func TestTheVerdictNamesTheCause(t *testing.T) {
	type answers = []*controlpb.ReadStatusResponse
	raft := func(name, stale, reach string) *controlpb.ReadStatusResponse {
		return answer(name, "raft", stale, reach)
	}
	for name, c := range map[string]struct {
		listed  string // the nodes of the cluster file; empty if only the first answer is available, as on a node's own page
		answers answers
		want    string   // the states of the cluster and of each node
		first   string   // in the first trouble or its advice; empty if there must be no trouble
		never   []string // in no trouble or advice
	}{
		"all is well":                            {"abc", answers{raft("a", "", "yyy"), raft("b", "", "yyy"), raft("c", "", "yyy")}, "healthy: healthy healthy healthy", "", nil},
		"one forwarded port":                     {"a", answers{raft("a", "", "yyy")}, "healthy: healthy up up", "", nil},
		"one forwarded port, and a node is down": {"a", answers{raft("a", "", "yyn")}, "degraded: healthy up no answer", "c does not answer", []string{"majority", "b does not"}},
		"one forwarded port, to a node that knows nothing about the others": {"a", answers{raft("a", "", "???")}, "degraded: healthy no answer no answer", "no route", []string{"majority", "restore"}},
		"one forwarded port, to a node that is cut off":                     {"a", answers{raft("a", lonely, "yyy")}, "unavailable: stale no answer no answer", "the state of b and c is unknown", []string{"restore"}},
		"a wrong address in the cluster file":                               {"abc", answers{raft("a", "", "yyy"), raft("b", "", "yyy")}, "degraded: healthy healthy no answer", "check its address", nil},
		"the registrar knows best":                                          {"ab", answers{raft("a", "", "yyy"), raft("b", "", "yyn")}, "degraded: healthy healthy no answer", "c does not answer", nil},
		"a lost majority":                                                   {"abc", answers{raft("a", lonely, "yyy")}, "unavailable: stale no answer no answer", "only 1 of 3 nodes answer", nil},
		"no node answers":                                                   {"abc", nil, "unavailable: no answer no answer no answer", "no node answers", nil},
		"a cluster that is still forming":                                   {"a", answers{{Node: "a", Store: "raft", Stale: "waiting for b"}}, "unavailable: stale", "waiting for b", []string{"majority"}},
		"a new node beside old ones": {"abc", answers{raft("a", tooOld, "yyy"), raft("b", "", "yyy"), raft("c", "", "yyy")},
			"degraded: stale healthy healthy", "a does not serve yet: the registry is at protocol 9", []string{"connections"}},
		"two damaged nodes": {"abc", answers{raft("a", lonely, "???"), raft("b", damaged, "???"), raft("c", damaged, "???")},
			"unavailable: stale damaged damaged", "damaged on b and c, so only 1 of 3 nodes can vote", []string{"reach each other", "connections"}},
		"one node is damaged and one is down": {"abc", answers{raft("a", lonely, "???"), raft("b", damaged, "???")},
			"unavailable: stale damaged no answer", "start 1 more; a damaged log is then repaired", []string{"reach each other", "restore"}},
		"a damaged node under repair": {"abc", answers{raft("a", "", "yyy"), raft("b", "", "yyy"), raft("c", damaged, "yyy")}, "degraded: healthy healthy damaged", "c cannot vote", []string{"majority"}},
		"a full store": {"abc", answers{answer("a", "redis", full, "???"), answer("b", "redis", full, "???"), answer("c", "redis", deposed, "???")},
			"unavailable: stale stale stale", "a and b cannot use redis: the store does not accept writes: OOM", []string{"registrar", "connections"}},
		"a node's own page":                      {"", answers{raft("a", "", "yyy")}, "healthy: healthy up up", "", nil},
		"a node's own page, and a node is down":  {"", answers{raft("a", "", "yyn")}, "degraded: healthy up no answer", "c does not answer the registrar", nil},
		"a node's own page, and a session ended": {"", answers{raft("a", "", "yy?")}, "degraded: healthy up unknown", "c has no session", nil},
		"a node's own page, without sessions":    {"", answers{raft("a", "", "???")}, "healthy: healthy unknown unknown", "", nil},
	} {
		t.Run(name, func(t *testing.T) {
			var views []View
			for _, id := range c.listed {
				views = append(views, View{Address: string(id) + ":1"})
			}
			views = Survey(views, (*controlpb.Node).GetGrpcAddress, func(v *View) {
				if i := slices.IndexFunc(c.answers, func(s *controlpb.ReadStatusResponse) bool { return s.GetNode()+":1" == v.Address }); i >= 0 {
					v.Status = c.answers[i]
				} else {
					v.Failure = "connection refused"
				}
			})
			if c.listed == "" {
				views = []View{{Name: "a", Status: c.answers[0]}}
			}
			verdict := Advisor{}.Judge(views, time.Time{})
			got := string(verdict.State) + ":"
			for _, n := range verdict.Nodes {
				got += " " + n.State
			}
			if got != c.want {
				t.Errorf("states %q, want %q", got, c.want)
			}
			if (len(verdict.Troubles) == 0) != (c.first == "") || c.first != "" && !strings.Contains(fmt.Sprint(verdict.Troubles[0]), c.first) {
				t.Errorf("troubles %q, want %q first", verdict.Troubles, c.first)
			}
			for _, wrong := range c.never {
				if strings.Contains(fmt.Sprint(verdict.Troubles), wrong) {
					t.Errorf("troubles %q mention %q", verdict.Troubles, wrong)
				}
			}
		})
	}
}

func TestOnlyTheCodeSaysWhyANodeIsNotReady(t *testing.T) {
	for code, want := range map[log.DoubtCode]string{
		log.StoreFails: "stale store-unavailable", log.StoreUntrusted: "stale store-unavailable", log.StoreRefusesWrites: "unwritable store-unavailable",
		log.LogDamaged: "damaged node-not-ready", log.NoRegistrar: "stale node-not-ready", log.OtherDoubt: "stale node-not-ready",
		"": "stale node-not-ready", "of-a-later-release": "stale node-not-ready",
	} {
		for _, text := range []string{"reworded", lonely, damaged, full, tooOld} {
			status := &controlpb.ReadStatusResponse{Node: "a", ClusterId: core.DirectCluster, Store: "redis", Stale: text, StaleCode: string(code)}
			v := Advisor{}.Judge([]View{{Name: "a", Status: status}}, time.Time{})
			if len(v.Troubles) != 1 || v.Nodes[0].State+" "+string(v.Troubles[0].Code) != want || !strings.Contains(v.Troubles[0].What, text) || !v.Fails() {
				t.Errorf("%q with the text %q: got %v and %v, want %s", code, text, v.Nodes, v.Troubles, want)
			}
		}
	}
}

func TestOnlyNodesIgnoresTheTroublesOfUsers(t *testing.T) {
	for reach, want := range map[string]int{"yyy": 0, "yyn": 1} {
		status := answer("a", "raft", "", reach)
		status.JobProblems = []*controlpb.JobProblem{{Scope: "backup", Kind: "failed", Key: "v1"}}
		status.Ailing = []*controlpb.Peer{{Id: "worker", Status: "suspect"}}
		views := []View{{Name: "a", Status: status}}
		if got := (Advisor{}).Judge(views, time.Time{}).Troubles; len(got) != want+2 {
			t.Errorf("%s: all troubles are %q", reach, got)
		}
		if got := (Advisor{OnlyNodes: true}).Judge(views, time.Time{}).Troubles; len(got) != want {
			t.Errorf("%s: the troubles of the nodes are %q", reach, got)
		}
	}
}
