//go:build setup

package recovery_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// stopWithin is more than a node takes to hand over.
const stopWithin = 15 * time.Second

// farAhead is the least that fences jump here: a jump follows the clock, by about a million in a
// second, and more than a lease lies between two.
const farAhead = 100_000

// drill is a cluster whose registry is backed up and restored elsewhere, again and again.
type drill struct {
	t       *testing.T
	cluster *harness.Cluster
	raft    []string // the nodes' configurations for raft
	member  *http.Client
	fences  map[string]uint64
	trail   harness.Trail // as the nodes told it last
}

// TestDrill takes a registry through all stores and back, and at last from the one node that is
// left, each time to other addresses. Twice it goes back to an older backup. Fences only grow, and
// the audit trail goes on.
func TestDrill(t *testing.T) {
	d := &drill{t: t, cluster: harness.New(t, harness.Options{Settings: settings}), fences: map[string]uint64{}}
	for _, n := range d.cluster.Nodes {
		d.raft = append(d.raft, n.Config)
	}
	pair, err := d.cluster.Authority.IssueMember("member-1")
	must(t, err)
	d.member = d.cluster.ClientOf(pair)
	d.see()
	d.goBack(inRaft)
	for _, kind := range []storeserver.Kind{storeserver.Postgres, storeserver.Redis, storeserver.S3, storeserver.Etcd} {
		d.move(newPlace(t, kind))
		d.see()
	}
	d.goBack(newPlace(t, storeserver.Redis))
	d.move(inRaft)
	d.see()

	nodes := d.cluster.Nodes
	for _, n := range nodes {
		n.Kill()
	}
	path := filepath.Join(t.TempDir(), "survivor.backup")
	leaderd(t, "backup", "--config", nodes[1].Config, path)
	d.restore(inRaft, path)
	grown(t, d.fences, d.cluster.AwaitSettled(harness.StartWithin))
}

// see waits for leaders, and looks at fences and at the audit trail that nodes tell.
func (d *drill) see() {
	d.t.Helper()
	grown(d.t, d.fences, d.cluster.AwaitSettled(harness.StartWithin))
	told := d.cluster.AwaitTrail(10 * time.Second)
	must(d.t, told.Verify())
	for i, r := range d.trail {
		if told[i].Hash != r.Hash {
			d.t.Fatalf("the nodes tell another audit record %d", i+1)
		}
	}
	d.trail = told
}

// move backs the registry up, once while the nodes run and once when they have stopped, and
// restores it in another place.
func (d *drill) move(to *place) {
	d.t.Helper()
	dir := d.t.TempDir()
	d.t.Log(leaderd(d.t, "backup", "--config", d.cluster.Nodes[0].Config, filepath.Join(dir, "online.backup")))
	var configs []string
	for _, n := range d.cluster.Nodes {
		n.Terminate()
		configs = append(configs, n.Config)
	}
	for _, n := range d.cluster.Nodes {
		n.AwaitExit(stopWithin)
	}
	path := filepath.Join(dir, "registry.backup")
	leaderd(d.t, append(append([]string{"backup"}, each("--config", configs)...), path)...)
	d.restore(to, path)
}

// goBack restores a backup that was taken while the nodes ran, and that knows nothing of their last
// elections. Nobody of before counts afterwards, with the nodes or with a guard.
func (d *drill) goBack(to *place) {
	t := d.t
	path := filepath.Join(t.TempDir(), "online.backup")
	inBackup := d.openSession()
	leaderd(t, "backup", "--config", d.cluster.Nodes[0].Config, path)
	leader := d.cluster.AwaitSettled(harness.StartWithin).ByScope[core.GlobalControl].LeaderID
	moveAll(t, d.cluster, d.cluster.Node(leader), d.fences)
	forgotten := d.openSession()

	marks, err := fence.OpenFile(filepath.Join(t.TempDir(), "marks"))
	must(t, err)
	defer func() { must(t, marks.Close()) }()
	guard, err := fence.New(t.Context(), fence.Options{Marks: marks})
	must(t, err)
	old, highest := d.fences[core.GlobalControl], slices.Max(slices.Collect(maps.Values(d.fences)))
	must(t, guard.Admit(t.Context(), core.GlobalControl, old))

	for _, n := range d.cluster.Nodes {
		n.Kill()
	}
	d.restore(to, path)
	d.mustBeOver(inBackup) // at once, before it could have run out by itself
	d.see()
	if fresh := d.openSession(); fresh < forgotten+farAhead {
		t.Errorf("session %d was opened after %d", fresh, forgotten)
	}
	d.mustBeOver(forgotten)
	if lowest := slices.Min(slices.Collect(maps.Values(d.fences))); lowest < highest+farAhead {
		t.Errorf("fences go on with %d, and %d was given", lowest, highest)
	}
	must(t, guard.Admit(t.Context(), core.GlobalControl, d.fences[core.GlobalControl]))
	var stale *core.StaleError
	if err := guard.Admit(t.Context(), core.GlobalControl, old); !errors.As(err, &stale) {
		t.Errorf("the guard answers the old leader: %v", err)
	}
}

// post calls as the member, until the node can give an answer.
func (d *drill) post(n *harness.Node, path, body string) (a *harness.Answer) {
	d.t.Helper()
	harness.Await(d.t, harness.StartWithin, n.ID+" answers "+path, func() (err error) {
		a, err = harness.Ask(d.member, commandWithin, http.MethodPost, n.URL+path, strings.NewReader(body), http.Header{"Content-Type": {"application/json"}})
		if err == nil && (a.Status >= http.StatusInternalServerError || a.Status == http.StatusTooManyRequests) {
			err = fmt.Errorf("status %d: %s", a.Status, a.Body)
		}
		return err
	})
	return a
}

func (d *drill) openSession() uint64 {
	d.t.Helper()
	a := d.post(d.cluster.Nodes[0], "/control/sessions", `{"memberId": "member-1", "ttl": "1.2s"}`)
	var opened struct{ Session uint64 }
	if err := json.Unmarshal(a.Body, &opened); err != nil || opened.Session == 0 {
		d.t.Fatalf("no session: status %d: %s", a.Status, a.Body)
	}
	return opened.Session
}

// mustBeOver checks that no node keeps a session alive.
func (d *drill) mustBeOver(session uint64) {
	d.t.Helper()
	for _, n := range d.cluster.Nodes {
		if a := d.post(n, fmt.Sprintf("/control/sessions/%d/keepalive", session), `{"number": 1}`); a.Status != http.StatusGone {
			d.t.Errorf("%s answers the old session %d with status %d: %s", n.ID, session, a.Status, a.Body)
		}
	}
}

// readdress gives the stopped nodes other ports, as if they were on other machines.
func (d *drill) readdress() {
	d.t.Helper()
	free, err := localcluster.FreeListeners(len(d.cluster.Nodes))
	must(d.t, err)
	var pairs []string
	for i, n := range d.cluster.Nodes {
		for _, address := range []string{n.HTTP, free[i].HTTP, n.GRPC, free[i].GRPC, n.Peer, free[i].Peer} {
			pairs = append(pairs, strconv.Quote(address))
		}
		n.Listeners, n.URL = free[i], "https://"+free[i].HTTP
	}
	for _, path := range d.raft {
		text, err := os.ReadFile(path)
		must(d.t, err)
		must(d.t, os.WriteFile(path, []byte(strings.NewReplacer(pairs...).Replace(string(text))), 0o600))
	}
}

// restore starts the nodes on a registry that was restored, with empty data directories and new addresses.
func (d *drill) restore(to *place, path string) {
	d.t.Helper()
	d.readdress()
	var configs []string
	for i, n := range d.cluster.Nodes {
		must(d.t, os.RemoveAll(n.DataDir))
		n.Config = to.config(n, d.raft[i])
		configs = append(configs, n.Config)
	}
	args := append(append([]string{"restore"}, each("--config", configs)...), path)
	d.t.Log(leaderd(d.t, args...))
	refusedBy(d.t, "nothing was changed", args...)
	for _, n := range d.cluster.Nodes {
		n.Start()
	}
}
