//go:build setup

package kubernetes_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	kube "sigs.k8s.io/controller-runtime/pkg/client"

	sdk "github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// controllerSite is three nodes, each behind a host that can vanish, a witness, and a kube-apiserver with objects.
type controllerSite struct {
	t        *testing.T
	cluster  *harness.Cluster
	hosts    map[string]*host // by node
	server   *apiServer
	api      kube.Client
	settings replicaSettings // of the next replica
	objects  int
	replicas []*controllerReplica // all that were started
}

func newControllerSite(t *testing.T, objects int) *controllerSite {
	t.Helper()
	ctrl.SetLogger(logr.Discard())
	c := harness.New(t, harness.Options{Settings: "access:\n  grants:\n    - {match: \"spiffe://cluster-test/member/widgets\", scopes: [controller/*, shard/*]}\n" +
		"    - {match: \"spiffe://cluster-test/member/unsharded\", scopes: [controller/granted/*]}\n"})
	reference, dir := startReference(t, c), t.TempDir()
	s := &controllerSite{t: t, cluster: c, server: reference, hosts: map[string]*host{}, objects: objects, settings: replicaSettings{
		API: reference.url, Token: reference.token, ID: "widgets", Lease: true, Witness: startSharedWitness(t, c),
		TLS: transport.Files{CA: reference.ca, Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")},
	}}
	pair, err := c.Authority.IssueMember("widgets")
	must(t, err)
	must(t, pair.Save(s.settings.TLS.Cert, s.settings.TLS.Key))
	for _, n := range c.Nodes {
		s.hosts[n.ID] = listenAsHost(t, "127.0.0.1:0")
		s.hosts[n.ID].SetTarget(n.GRPC)
		s.settings.Nodes = append(s.settings.Nodes, s.hosts[n.ID].Address())
	}
	s.settings.ClusterFile = s.clusterFile(s.settings.Nodes...)
	s.api, err = kube.New(s.settings.restConfig(), kube.Options{})
	must(t, err)
	var all errgroup.Group
	all.SetLimit(8)
	for i := range objects {
		all.Go(func() error { return s.api.Create(t.Context(), newWidget(i)) })
	}
	must(t, all.Wait())
	return s
}

// clusterFile writes a cluster file with the replicas' credential.
func (s *controllerSite) clusterFile(nodes ...string) (path string) {
	files := s.settings.TLS
	file := sdk.Cluster{CA: files.CA, Clients: map[string]*sdk.ClusterClient{"member": {Cert: files.Cert, Key: files.Key}}}
	for i, address := range nodes {
		file.Nodes = append(file.Nodes, sdk.ClusterNode{ID: fmt.Sprint("node-", i+1), GRPC: address, HTTP: "https://" + address})
	}
	path = filepath.Join(s.t.TempDir(), sdk.ClusterFile)
	must(s.t, os.WriteFile(path, []byte(toJSON(file)), 0o600))
	return path
}

func startSharedWitness(t *testing.T, c *harness.Cluster) (socket string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "witness") // the path of t.TempDir can be too long for a socket
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket = filepath.Join(dir, "w.sock")
	harness.Start(t, harness.Omnirelay("witness", "--cluster", c.ManifestPath(), "--socket", socket))
	harness.Await(t, 10*time.Second, "the witness listens", func() error { _, err := os.Stat(socket); return err })
	return socket
}

func newWidget(i int) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: ctrl.ObjectMeta{Namespace: widgetNamespace, Name: "widget-" + strconv.Itoa(i), Finalizers: []string{widgetFinalizer}},
		Data:       map[string]string{"want": "1", "have": "1"},
	}
}

// keepChanging changes the objects in a random order, up to 200 times a second, until the returned function is called. One change
// in twenty deletes an object, which is created again at its next turn.
func (s *controllerSite) keepChanging() (changes *atomic.Int64, stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	changes, done := &atomic.Int64{}, make(chan error, 1)
	go func() {
		random, pace := rand.New(rand.NewPCG(1, 2)), time.NewTicker(5*time.Millisecond)
		defer pace.Stop()
		var all errgroup.Group
		all.SetLimit(4)
		for order, n := random.Perm(s.objects), 0; ctx.Err() == nil; n++ {
			deletes := random.IntN(20) == 0
			all.Go(func() error { defer changes.Add(1); return s.change(newWidget(order[n%s.objects]), n+2, deletes) })
			<-pace.C
		}
		done <- all.Wait()
	}()
	return changes, func() { cancel(); must(s.t, <-done) }
}

func (s *controllerSite) change(widget *corev1.ConfigMap, want int, deletes bool) error {
	ctx := s.t.Context()
	if deletes {
		return kube.IgnoreNotFound(s.api.Delete(ctx, widget))
	}
	widget.Data["want"] = strconv.Itoa(want)
	err := s.api.Patch(ctx, widget, kube.RawPatch(types.MergePatchType, fmt.Appendf(nil, `{"data":{"want":"%d"}}`, want)))
	if apierrors.IsNotFound(err) {
		return kube.IgnoreAlreadyExists(s.api.Create(ctx, widget))
	}
	return err
}

// touchSecret advances the resource version of the API server without changing any ConfigMap.
func (s *controllerSite) touchSecret(name string) {
	s.t.Helper()
	secret := &corev1.Secret{ObjectMeta: ctrl.ObjectMeta{Namespace: widgetNamespace, Name: name}}
	_, err := ctrl.CreateOrUpdate(s.t.Context(), s.api, secret, func() error {
		secret.Data = map[string][]byte{"at": []byte(machineTime().String())}
		return nil
	})
	must(s.t, err)
}

func (s *controllerSite) awaitConvergence() {
	s.t.Helper()
	pace := time.NewTicker(time.Second) // the list is large
	defer pace.Stop()
	harness.Await(s.t, 30*time.Second, "every object converges", func() error {
		<-pace.C
		var list corev1.ConfigMapList
		must(s.t, s.api.List(s.t.Context(), &list, kube.InNamespace(widgetNamespace)))
		behind := slices.DeleteFunc(list.Items, func(w corev1.ConfigMap) bool { return w.DeletionTimestamp == nil && w.Data["want"] == w.Data["have"] })
		if len(behind) > 0 {
			return fmt.Errorf("%d are behind, such as %s with %v, deleted at %v", len(behind), behind[0].Name, behind[0].Data, behind[0].DeletionTimestamp)
		}
		return nil
	})
}

// judge stops all replicas, and compares their journals.
func (s *controllerSite) judge() verdict {
	var all []reconcileRecord
	for _, r := range s.replicas {
		if !r.Ended() {
			r.kill()
		}
		all = append(all, reconcilesOf(r.name, r.journal(), r.pauses, r.killed)...)
	}
	s.replicas = nil
	return judgeReconciles(all)
}

type controllerReplica struct {
	*harness.Process
	t       *testing.T
	name    string
	reader  *bufio.Reader
	partial string
	lines   []journalLine
	pauses  []timeSpan
	killed  time.Duration
}

// start returns a new replica once its cache is warm.
func (s *controllerSite) start() *controllerReplica {
	t, settings, dir := s.t, s.settings, s.t.TempDir()
	t.Helper()
	settings.Journal = filepath.Join(dir, "journal")
	journal, err := os.Create(settings.Journal)
	must(t, err)
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	self, err := os.Executable()
	must(t, err)
	r := &controllerReplica{t: t, name: "replica-" + filepath.Base(dir), reader: bufio.NewReader(journal)}
	t.Cleanup(func() {
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("the log of %s ends with:\n%s", r.name, text[max(0, len(text)-1500):])
		}
		must(t, errors.Join(journal.Close(), log.Close()))
	})
	cmd := exec.Command(self)
	cmd.Env, cmd.Stderr = append(os.Environ(), replicaEnv+"="+toJSON(settings), "OMNIRELAY_PROCESS="+r.name,
		"OMNIRELAY_CLUSTER="+settings.ClusterFile, "OMNIRELAY_WITNESS="+settings.Witness), log
	r.Process, s.replicas = harness.Start(t, cmd), append(s.replicas, r)
	r.await(lineWarm, 0)
	return r
}

// journal returns all that the replica has recorded so far.
func (r *controllerReplica) journal() []journalLine {
	for {
		text, err := r.reader.ReadString('\n')
		if r.partial += text; err != nil {
			return r.lines
		}
		line, err := parseJournalLine(r.partial)
		must(r.t, err)
		r.lines, r.partial = append(r.lines, line), ""
	}
}

// await returns the time of the first line of a kind after a given time.
func (r *controllerReplica) await(what string, after time.Duration) (at time.Duration) {
	r.t.Helper()
	harness.Await(r.t, 30*time.Second, r.name+" records "+what, func() error {
		if i := slices.IndexFunc(r.journal(), func(l journalLine) bool { return l.What == what && l.At > after }); i >= 0 {
			at = r.lines[i].At
			return nil
		}
		if r.Ended() {
			r.t.Fatalf("%s has exited: %v", r.name, r.State())
		}
		return errors.New("it has not")
	})
	return at
}

func (r *controllerReplica) kill() {
	r.killed = machineTime()
	r.Kill()
}

func (r *controllerReplica) terminate() {
	r.t.Helper()
	r.AskToEnd()
	if code, err := r.AwaitExit(10 * time.Second); err != nil || code != 0 {
		r.t.Fatalf("after SIGTERM, %s exits with %d: %v", r.name, code, err)
	}
}
