//go:build setup

package kubernetes_test

import (
	"cmp"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	kube "sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// The ways in which the same operator is elected.
const (
	byLeases = "leases" // Kubernetes' own election
	byModule = "module" // only the call of NewManager differs
	byName   = "name"   // the module with Name, and without LeaderElection
	byShards = "shards" // the module with 8 shards
)

// lineup is one installation for each way. A test takes each step in all of them before the next, so that their waits overlap.
type lineup struct {
	*controllerSite
	all map[string]*installation
}

func (c lineup) each(step func(*installation)) {
	for _, in := range c.all {
		step(in)
	}
}

// pair starts a replica that has reconciled an object, and a second one.
func (c lineup) pair(editFirst ...func(*operatorSettings)) {
	c.each(func(in *installation) { in.start("a", editFirst...) })
	c.each(func(in *installation) { in.allocate(in.Namespace); in.start("b") })
}

// seeTakeover records who reconciles eight new objects, and what has become of replica a.
func seeTakeover(in *installation) {
	by := map[string]bool{}
	for range 8 {
		by[in.allocate(in.Namespace)["by"]] = true
	}
	in.saw("a reconciles: %t, b: %t", by["a"], by["b"])
	in.awaitExit("a")
}

// TestControllerBehavesAsUnderLeases logs a table. With a single leader, the module must give what Kubernetes' election gives.
func TestControllerBehavesAsUnderLeases(t *testing.T) {
	site := newControllerSite(t, 0)
	const failover = "a reconciles: false, b: true; a exits with 1"
	for i, row := range []struct {
		title, want string
		ways        []string // besides Leases and the module
		run         func(lineup)
	}{
		{"a replica leads again", "a exits with 1; b exits with 0; 1 2 3 4", []string{byName}, leadAgain},
		{"two namespaces", "16 objects are reconciled by their own installation", []string{byShards}, installTwice},
		{"the leader gets 401", failover, []string{byName, byShards}, deleteAccount},
		{"the leader's API server loses etcd", failover, []string{byName, byShards}, loseEtcd},
		{"a pause of 4 s with a lease of 60 s", "a goes on; 0 exits", []string{byName, byShards}, pauseBriefly},
		{"a reconcile starts a loop", "it goes on; a exits with 0; it has ended", []string{byName, byShards}, startLoop},
		{"a cached kind cannot be listed", "a reconciles: false, b: true; a exits with 0", []string{byName, byShards}, breakConversion},
		{"a release cannot reach the election", "a exits with 0; b runs, and reconciles nothing", []string{byName, byShards}, releaseUnreachable},
		{"no election and no nodes", "a reconciles", []string{byShards}, runOnLaptop},
		{"metrics", "gauges 1 and 0; uncounted or false reconciles: 0 and 0", []string{byName, byShards}, readMetrics},
	} {
		t.Run(row.title, func(t *testing.T) {
			s := *site
			s.t = t
			c := lineup{&s, map[string]*installation{}}
			for _, way := range append([]string{byLeases, byModule}, row.ways...) {
				c.all[way] = s.install(way, fmt.Sprint(way, i))
			}
			row.run(c)
			for way, in := range c.all {
				got := strings.Join(in.seen, "; ")
				if t.Logf("%s: %s", way, got); got != row.want {
					t.Errorf("%s: want %s", way, row.want)
				}
			}
		})
	}
}

// A replica that could never work must exit while its predecessor still does, so that the rollout stops.
func TestControllerWithoutAGrantExitsAsAStandby(t *testing.T) {
	s := newControllerSite(t, 0)
	pair, err := s.cluster.Authority.IssueMember("unsharded")
	must(t, err)
	must(t, pair.Save(s.settings.TLS.Cert, s.settings.TLS.Key))
	for way, c := range map[string]struct{ namespace, advice string }{byModule: {"other", "controller/other/"}, byShards: {"granted", "shard/granted.numbers/*"}} {
		in := s.install(way, c.namespace)
		in.start("old", func(s *operatorSettings) { s.Ported, s.Shards = false, 0 })
		in.allocate(in.Namespace)
		next := in.launch("new")
		if in.awaitExit("new"); in.seen[0] != "new exits with 1" || !strings.Contains(next.output(), c.advice) {
			t.Errorf("%s, and does not name %s", in.seen[0], c.advice)
		}
	}
}

func (s *controllerSite) install(way, namespace string) *installation {
	settings := operatorSettings{
		API: s.server.url, Token: s.server.token, CA: s.server.ca, Namespace: namespace, LeaseDuration: 9 * time.Second,
		Elects: way != byName, Ported: way != byLeases,
	}
	switch way {
	case byName:
		settings.Name = namespace
	case byShards:
		settings.Shards = 8
	}
	return &installation{controllerSite: s, operatorSettings: settings, clusterFile: s.settings.ClusterFile, replicas: map[string]*operatorReplica{}}
}

// A kubelet restarts the replica that has exited.
func leadAgain(c lineup) {
	numbers := map[*installation][]string{}
	allocate := func(in *installation) { numbers[in] = append(numbers[in], in.allocate(in.Namespace)["number"]) }
	c.each(func(in *installation) { in.start("a") })
	c.each(func(in *installation) { allocate(in); in.start("b"); in.replicas["a"].Signal(syscall.SIGSTOP) })
	c.each(func(in *installation) { allocate(in); allocate(in); in.replicas["a"].Signal(syscall.SIGCONT) })
	c.each(func(in *installation) { in.awaitExit("a"); in.start("a"); in.replicas["b"].AskToEnd() })
	c.each(func(in *installation) { in.awaitExit("b"); allocate(in); in.saw("%s", strings.Join(numbers[in], " ")) })
}

func installTwice(c lineup) {
	c.each(func(in *installation) {
		in.start(in.Namespace)
		in.start(in.Namespace+"-too", func(s *operatorSettings) { s.Namespace += "-too" })
	})
	c.each(func(in *installation) {
		own := 0
		for namespace := range in.replicas {
			for range 8 {
				if in.allocate(namespace)["by"] == namespace {
					own++
				}
			}
		}
		in.saw("%d objects are reconciled by their own installation", own)
	})
}

func deleteAccount(c lineup) {
	account, request := &corev1.ServiceAccount{ObjectMeta: ctrl.ObjectMeta{Namespace: "accounts", Name: "old"}}, &authenticationv1.TokenRequest{}
	must(c.t, c.api.Create(c.t.Context(), account))
	must(c.t, c.api.SubResource("token").Create(c.t.Context(), account, request))
	c.pair(func(s *operatorSettings) { s.Token = request.Status.Token })
	must(c.t, c.api.Delete(c.t.Context(), account))
	c.each(func(in *installation) { in.until("a exits", in.replicas["a"].Ended) }) // the API server remembers a token for 10 s
	c.each(seeTakeover)
}

func loseEtcd(c lineup) {
	path := listenAsHost(c.t, "127.0.0.1:0")
	path.SetTarget(c.server.etcd)
	server := startKubeAPIServer(c.t, c.cluster, path.Address())
	c.pair(func(s *operatorSettings) { s.API, s.Token = server.url, server.token })
	path.vanish(c.t)
	c.each(seeTakeover)
}

func pauseBriefly(c lineup) {
	c.each(func(in *installation) { in.LeaseDuration = time.Minute })
	c.pair()
	c.each(func(in *installation) { in.replicas["a"].Signal(syscall.SIGSTOP) })
	c.awaitMachineTime(machineTime() + 4*time.Second)
	c.each(func(in *installation) { in.replicas["a"].Signal(syscall.SIGCONT) })
	c.awaitMachineTime(machineTime() + 2*time.Second)
	c.each(func(in *installation) {
		in.until("a reconciles", func() bool { return in.allocate(in.Namespace)["by"] == "a" })
		exits := 0
		for _, r := range in.replicas {
			if r.Ended() {
				exits++
			}
		}
		in.saw("a goes on; %d exits", exits)
	})
}

func startLoop(c lineup) {
	c.each(func(in *installation) { in.start("a") })
	c.each(func(in *installation) {
		a := in.replicas["a"]
		in.allocate(in.Namespace)
		in.until("the loop goes on or ends", func() bool { return a.said("loop goes on") >= 10 || a.said("loop ended") > 0 })
		states := []string{"goes on", "has ended"}
		in.saw("it %s", states[a.said("loop ended")])
		a.AskToEnd()
		in.awaitExit("a")
		in.saw("it %s", states[a.said("loop ended")])
	})
}

func breakConversion(c lineup) {
	ctx, schema := c.t.Context(), object{"openAPIV3Schema": object{"type": "object"}}
	definition := &unstructured.Unstructured{Object: object{
		"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": object{"name": "gadgets.example.com"},
		"spec": object{"group": "example.com", "scope": "Namespaced", "names": object{"plural": "gadgets", "kind": "Gadget"}, "versions": []any{
			object{"name": "v1", "served": true, "storage": true, "schema": schema}, object{"name": "v2", "served": true, "storage": false, "schema": schema},
		}},
	}}
	must(c.t, c.api.Create(ctx, definition))
	c.each(func(in *installation) {
		in.ReadsGadgets = true
		in.until("a Gadget is created", func() bool {
			return c.api.Create(ctx, &unstructured.Unstructured{Object: object{"apiVersion": "example.com/v1", "kind": "Gadget", "metadata": object{"namespace": in.Namespace, "name": "one"}}}) == nil
		})
	})
	c.pair()
	webhook := object{"conversionReviewVersions": []string{"v1"}, "clientConfig": object{"url": "https://" + c.cluster.FreeAddress()}}
	must(c.t, c.api.Patch(ctx, definition, kube.RawPatch(types.MergePatchType, []byte(toJSON(object{"spec": object{"conversion": object{"strategy": "Webhook", "webhook": webhook}}})))))
	c.each(func(in *installation) {
		in.until("the list fails", func() bool {
			return c.api.List(ctx, gadgetList(), kube.InNamespace(in.Namespace), kube.Limit(9)) != nil
		})
	})
	c.each(func(in *installation) { in.replicas["a"].AskToEnd(); in.until("a exits", in.replicas["a"].Ended) })
	c.each(seeTakeover)
}

// With the module, status must also report the vacancy.
func releaseUnreachable(c lineup) {
	nowhere, waiting := c.cluster.FreeAddress(), map[*installation]func() map[string]string{}
	c.each(func(in *installation) { in.start("a") })
	c.each(func(in *installation) {
		in.allocate(in.Namespace)
		if in.clusterFile = c.clusterFile(nowhere); !in.Ported {
			in.LeaseAPI = "https://" + nowhere
		}
		in.start("b")
		in.replicas["a"].AskToEnd()
		in.awaitExit("a")
		waiting[in] = in.create(in.Namespace)
	})
	c.awaitMachineTime(machineTime() + 9*time.Second)
	c.each(func(in *installation) {
		if in.Ported {
			scope := "controller/" + cmp.Or(in.Name, in.Namespace+"/numbers")
			in.until("status reports "+scope, func() bool {
				out, err := harness.Omnirelay("status", "--cluster", c.cluster.ManifestPath(), "-o", "json").Output()
				return err != nil && strings.Contains(string(out), `"`+scope+`"`)
			})
		}
		if !in.replicas["b"].Ended() && len(waiting[in]()) == 0 {
			in.saw("b runs, and reconciles nothing")
		}
	})
}

func runOnLaptop(c lineup) {
	c.each(func(in *installation) {
		in.Elects, in.clusterFile = false, "/no/such/file"
		in.start("a")
		in.saw("%s reconciles", in.allocate(in.Namespace)["by"])
	})
}

// With shards, both replicas must have worked.
func readMetrics(c lineup) {
	c.pair()
	c.each(func(in *installation) {
		for range 8 {
			in.allocate(in.Namespace)
		}
		in.until("the replicas share the objects", func() bool { return in.Shards == 0 || in.allocate(in.Namespace)["by"] == "b" })
	})
	c.awaitMachineTime(machineTime() + time.Second) // the last reconciles return
	c.each(func(in *installation) {
		const gauge = "leader_election_master_status"
		excess := func(name string) int {
			return in.metric(name, "controller_runtime_reconcile_total") - in.replicas[name].said("reconciles")
		}
		in.saw("gauges %d and %d; uncounted or false reconciles: %d and %d", in.metric("a", gauge), in.metric("b", gauge), excess("a"), excess("b"))
	})
}
