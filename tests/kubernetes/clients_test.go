//go:build setup

package kubernetes_test

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	coordination "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	applied "k8s.io/client-go/applyconfigurations/coordination/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// runClients runs the official clients. Each gets a kubeconfig that names only the server under test.
func runClients(t *testing.T, s *apiServer) {
	config := s.kubeconfig(t)
	t.Run("client-go", func(t *testing.T) { runClientGo(t, s.url, config) })
	t.Run("kubectl", func(t *testing.T) { runKubectl(t, s.url, config) })
	t.Run("Python", func(t *testing.T) { run(t, exec.Command("/usr/bin/python3", "testdata/client.py", config)) })
	t.Run("Node.js", func(t *testing.T) {
		run(t, exec.Command("../../ci/tools", "kubernetes-node"))
		library, err := filepath.Abs("../../.tools/kubernetes-node/node_modules/@kubernetes/client-node/dist/index.js")
		must(t, err)
		run(t, exec.Command("node", "testdata/client.mjs", library, config))
	})
}

func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v (ci/setup installs the clients)\n%s", cmd, err, out)
	}
	return string(out)
}

func runClientGo(t *testing.T, server, kubeconfig string) {
	config, err := clientcmd.BuildConfigFromFlags(server, kubeconfig)
	must(t, err)
	config.QPS = -1
	client, err := kubernetes.NewForConfig(config)
	must(t, err)
	_, err = client.Discovery().ServerVersion()
	must(t, err)
	_, _, err = client.Discovery().ServerGroupsAndResources()
	must(t, err)
	ctx, leases, events := t.Context(), client.CoordinationV1().Leases("go"), make(chan string, 100)
	report := func(what string, l any) { events <- what + " " + *l.(*coordination.Lease).Spec.HolderIdentity }
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: cache.NewListWatchFromClient(client.CoordinationV1().RESTClient(), "leases", "go", fields.Everything()), ObjectType: &coordination.Lease{},
		Handler: cache.ResourceEventHandlerFuncs{AddFunc: func(l any) { report("added", l) }, UpdateFunc: func(_, l any) { report("updated", l) }, DeleteFunc: func(l any) { report("deleted", l) }},
	})
	go informer.RunWithContext(ctx)
	if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
		t.Fatal("the informer did not start")
	}
	sent := &coordination.Lease{ObjectMeta: meta.ObjectMeta{GenerateName: "job-", Labels: map[string]string{"team": "a"}},
		Spec: coordination.LeaseSpec{HolderIdentity: new("a"), LeaseDurationSeconds: new(int32(600)), LeaseTransitions: new(int32(0))}}
	created, err := leases.Create(ctx, sent, meta.CreateOptions{})
	must(t, err)
	if sent.Name = created.Name; !strings.HasPrefix(created.Name, "job-") || created.Spec.String() != sent.Spec.String() {
		t.Errorf("created %v", created)
	}
	if _, err := leases.Create(ctx, sent, meta.CreateOptions{}); !errors.IsAlreadyExists(err) {
		t.Errorf("a second create: %v", err)
	}
	created.Spec.RenewTime = new(meta.NowMicro())
	_, err = leases.Update(ctx, created, meta.UpdateOptions{})
	must(t, err)
	if _, err := leases.Update(ctx, created, meta.UpdateOptions{}); !errors.IsConflict(err) {
		t.Errorf("a stale update: %v", err)
	}
	_, err = leases.Patch(ctx, sent.Name, types.StrategicMergePatchType, []byte(`{"spec":{"holderIdentity":""}}`), meta.PatchOptions{})
	must(t, err)
	_, err = leases.Apply(ctx, applied.Lease(sent.Name, "go").WithSpec(applied.LeaseSpec().WithHolderIdentity("b")), meta.ApplyOptions{FieldManager: "b", Force: true})
	must(t, err)
	if err := leases.Delete(ctx, sent.Name, *meta.NewRVDeletionPrecondition(created.ResourceVersion)); !errors.IsConflict(err) {
		t.Errorf("a stale delete: %v", err)
	}
	must(t, leases.Delete(ctx, sent.Name, *meta.NewPreconditionDeleteOptions(string(created.UID))))
	for _, want := range []string{"added a", "updated a", "updated ", "updated b", "deleted b"} {
		select {
		case got := <-events:
			if got != want {
				t.Errorf("the informer reports %q, want %q", got, want)
			}
		case <-time.After(harness.Within(5 * time.Second)):
			t.Fatalf("the informer does not report %q", want)
		}
	}
}

func runKubectl(t *testing.T, server, kubeconfig string) {
	dir := t.TempDir()
	kubectl := func(args string) *exec.Cmd {
		cmd := exec.Command("kubectl", append([]string{"--kubeconfig", kubeconfig, "--server", server, "--cache-dir", dir, "-n", "default"}, strings.Fields(args)...)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+dir)
		return cmd
	}
	for _, team := range []string{"a", "b"} {
		manifest := "apiVersion: " + apiVersion + "\nkind: Lease\nmetadata: {name: job, labels: {team: " + team + "}}\nspec: {leaseDurationSeconds: 600}\n"
		must(t, os.WriteFile(filepath.Join(dir, team+".yaml"), []byte(manifest), 0o600))
	}
	step := func(args, want string) {
		t.Helper()
		if out := run(t, kubectl(args)); !strings.Contains(out, want) || strings.Contains(strings.ToLower(out), "warning") {
			t.Errorf("kubectl %s prints %q, want %q", args, out, want)
		}
	}
	step("api-resources --api-group coordination.k8s.io", "leases")
	step("apply -f a.yaml", "job created")
	watch := kubectl("get lease job --watch --output-watch-events")
	events, printed, err := os.Pipe()
	must(t, err)
	defer events.Close()
	watch.Stdout = printed
	harness.Start(t, watch)
	printed.Close()
	must(t, events.SetReadDeadline(time.Now().Add(harness.Within(20*time.Second))))
	lines := bufio.NewScanner(events)
	await := func(event string) {
		t.Helper()
		for !strings.HasPrefix(lines.Text(), event) {
			if !lines.Scan() {
				t.Fatalf("kubectl get --watch does not print %s: %v", event, lines.Err())
			}
		}
	}
	await("ADDED")
	step("apply -f b.yaml", "job configured")
	step("apply --server-side -f b.yaml", "job serverside-applied")
	step(`patch lease job -p {"spec":{"holderIdentity":"a"}}`, "job patched")
	step("label lease job tier=1", "job labeled")
	step("get leases -l team=b,tier -o jsonpath={.items[*].spec.holderIdentity}=holder", "a=holder")
	step("describe lease job", "tier=1")
	step(`patch lease job --type json -p [{"op":"remove","path":"/spec/holderIdentity"}]`, "job patched")
	step("delete lease job", "deleted")
	await("DELETED")
	if out, err := kubectl("get lease job").CombinedOutput(); err == nil || !strings.Contains(string(out), `leases.coordination.k8s.io "job" not found`) {
		t.Errorf("after the delete: %v: %s", err, out)
	}
}
