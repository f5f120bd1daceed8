//go:build compat

package compat_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

var directStores = []storeserver.Kind{storeserver.Postgres, storeserver.Etcd, storeserver.Redis}

// restoredTTL is the TTL of the sessions that a restored registry has to wait out.
const restoredTTL = 4 * time.Second

// directRegistry returns the registry in direct mode that a server holds in its default place.
func directRegistry(t *testing.T, server *storeserver.Server) *cluster {
	t.Helper()
	buildPrograms(t)
	url := server.URL()
	if server.Kind() != storeserver.Postgres {
		url = fmt.Sprintf("%s://%s", server.Kind(), url)
	}
	return &cluster{t: t, dir: t.TempDir(), store: url, directTTL: longTTL}
}

// directFiles names the files of a fixture that hold the dump of a store, and the contents of its registry.
func directFiles(kind storeserver.Kind) (dump, contents string) {
	return fmt.Sprintf("direct-%s.dump", kind), fmt.Sprintf("direct-%s.json", kind)
}

// directContents reads a registry in direct mode with the CLI of s.
func (c *cluster) directContents(s *source) (all contents) {
	c.t.Helper()
	var listed struct {
		Jobs  []struct{ Scope string }
		Peers []struct {
			ID       string
			Cordoned bool
		}
	}
	c.readJSON(s, &listed, "jobs", "list")
	c.readJSON(s, &listed, "peers", "list")
	var scopes []string
	for _, j := range listed.Jobs {
		scopes = append(scopes, j.Scope)
	}
	all.Jobs = withoutProblems(c.directKeys(s, scopes))
	for _, m := range listed.Peers {
		if m.Cordoned {
			all.Cordoned = append(all.Cordoned, m.ID)
		}
	}
	all.placement = c.placement(s)
	c.readJSON(s, &all, "scopes", "list")
	c.readJSON(s, &all, "leaders", "status")
	c.readJSON(s, &all, "leaders", "audit", "--after", "0", "--limit", "100000", "--verify")
	if len(all.Scopes) == 0 || len(all.Jobs) == 0 || len(all.Cordoned) == 0 || len(all.Records) == 0 || all.LastFence == 0 {
		c.t.Fatalf("a part of the registry is empty: %d scopes, %d jobs, %d cordons, %d audit records, last fence %d",
			len(all.Scopes), len(all.Jobs), len(all.Cordoned), len(all.Records), all.LastFence)
	}
	return all
}

// readJSON decodes the output of a mesh command of s.
func (c *cluster) readJSON(s *source, into any, command ...string) {
	c.t.Helper()
	line := slices.Concat([]string{"mesh"}, command, []string{"-o", "json", "--timeout", harness.Within(patience).String()})
	must(c.t, json.Unmarshal([]byte(c.omnirelay(s, line...)), into))
}

// TestDirectRegistriesOpenWhole loads a release's registry into a new server, as after a restore of the store.
func TestDirectRegistriesOpenWhole(t *testing.T) {
	eachRelease(t, release.hasPlacement, func(t *testing.T, r release) {
		for _, kind := range directStores {
			t.Run(string(kind), func(t *testing.T) {
				t.Parallel()
				openDirectRegistry(t, r, startServer(t, kind))
			})
		}
	})
}

// openDirectRegistry reads the registry with queries, which must leave its protocol alone. A copy that campaigns must raise it.
func openDirectRegistry(t *testing.T, r release, server *storeserver.Server) {
	c := directRegistry(t, server)
	r.unpack(t, mainFixture, c.dir)
	dump, written := directFiles(server.Kind())
	restoreStore(t, server, filepath.Join(c.dir, dump))
	stored := storedContents(t, c.dir, written)
	wantStored := func(when string, protocol int) {
		t.Helper()
		if lost := lostContents(stored, c.directContents(today)); lost != "" {
			t.Fatalf("%s, the registry differs from what the release stored (-stored +opened):\n%s", when, lost)
		}
		if got := c.directProtocol(); got != protocol {
			t.Fatalf("%s, the registry is at protocol %d, want %d", when, got, protocol)
		}
	}
	wantStored("after queries", r.protocol)

	c.directTTL = restoredTTL // The first copy also waits for its own TTL.
	successor := c.startCall(caller{source: today, language: goSDK}.command(c, "run", "work"))
	if fence := successor.awaitFence(); fence <= stored.LastFence {
		t.Errorf("the successor has fencing token %d, want one above %d", fence, stored.LastFence)
	}
	wantStored("after an election", max(r.protocol, oldestServedProtocol))
	successor.Signal(syscall.SIGTERM)
	successor.awaitExit()
	c.directTTL = longTTL
	c.wantJobsContinue(r, stored.work)
}

// oldestServedProtocol is the protocol to which a copy raises an older registry.
const oldestServedProtocol = 10

func (c *cluster) directProtocol() int {
	c.t.Helper()
	var upgrade struct{ From int }
	must(c.t, json.Unmarshal([]byte(c.omnirelay(today, "store", "upgrade", "--dry-run", "-o", "json", "--timeout", harness.Within(patience).String())), &upgrade))
	return upgrade.From
}

// TestCopiesShareARegistry runs copies of the last release and of the working tree together in the release's registry, until an
// operator upgrades it.
func TestCopiesShareARegistry(t *testing.T) {
	t.Parallel()
	for _, kind := range directStores {
		t.Run(string(kind), func(t *testing.T) {
			if testing.Short() && kind != storeserver.Postgres {
				t.Skip("-short leaves out this store")
			}
			t.Parallel()
			c := directRegistry(t, startServer(t, kind))
			c.shareRegistry(released, today)
			if protocol := protocolOf(t, today); protocol != lastRelease().protocol {
				c.upgradeRegistry(protocol)
			}
		})
	}
}

// upgradeRegistry raises the protocol under a leader. Copies of the last release must then be refused.
func (c *cluster) upgradeRegistry(protocol int) {
	t := c.t
	current := c.startCall(caller{source: today, language: goSDK}.command(c, "run", "current"))
	current.awaitFence()
	if status := c.omnirelay(today, "status"); !strings.Contains(status, "store upgrade") {
		t.Errorf("status does not offer the upgrade:\n%s", status)
	}
	c.omnirelay(today, "store", "upgrade")
	if status := c.omnirelay(today, "status", "--nodes"); strings.Contains(status, "store upgrade") {
		t.Errorf("status still offers the upgrade:\n%s", status)
	}
	for _, p := range []caller{{source: released, language: goSDK}, {source: released, language: meshRun}} {
		old := c.startCall(p.command(c, "run", "old"))
		if old.awaitExit(); !strings.Contains(old.said(), fmt.Sprint("needs protocol version ", protocol)) {
			t.Errorf("%s is not refused by name:\n%s", p, old.said())
		}
	}
	c.wantRun(caller{source: today, language: meshRun}, job{Scope: "upgraded", Key: "v1"}, "succeed")
	if current.Ended() || strings.Count("\n"+current.said(), "\nleading ") != 1 {
		t.Errorf("the upgrade interrupted a leader:\n%s", current.said())
	}
}

// shareRegistry hands a scope from copy to copy of alternating sides. While each leads, the other side runs jobs.
func (c *cluster) shareRegistry(first, second *source) {
	c.t.Helper()
	copies := []caller{{source: first, language: goSDK}, {source: second, language: meshRun}, {source: first, language: meshRun}, {source: second, language: goSDK}}
	leader := c.startCall(copies[0].command(c, "run", "shared"))
	fence := leader.awaitFence()
	for i, p := range copies[1:] {
		p.env = []string{"OMNIRELAY_PROCESS=" + p.String()}
		next, previous := c.startCall(p.command(c, "run", "shared")), copies[i]
		c.awaitProcess(previous.source, "shared", p.String())

		prefix := fmt.Sprint("jobs-", i)
		c.wantDone(c.completeJobs(prefix, []caller{p}), []caller{previous})
		c.wantRun(previous, c.wantRun(p, job{Scope: prefix + "/failed", Key: "v42"}, "fail"), "succeed")

		if strings.Contains("\n"+next.said(), "\nleading ") || leader.Ended() {
			c.t.Fatalf("%s took the scope from %s:\n%s\n%s", p, previous, next.said(), leader.said())
		}
		leader.Signal(syscall.SIGTERM)
		before := fence
		if leader, fence = next, next.awaitFence(); fence <= before {
			c.t.Errorf("%s leads under fencing token %d, want one above %d", p, fence, before)
		}
	}
	for _, s := range []*source{first, second} {
		c.readJSON(s, new(object), "leaders", "audit", "--after", "0", "--limit", "100000", "--verify")
	}
}

// awaitFence waits until a caller leads, and returns its fencing token.
func (p *call) awaitFence() uint64 {
	p.t.Helper()
	fence, err := strconv.ParseUint(p.awaitLine("leading "), 10, 64)
	must(p.t, err)
	return fence
}
