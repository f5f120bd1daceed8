package controller_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	kube "sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/controller"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestMain(m *testing.M) {
	ctrl.SetLogger(logr.Discard())
	klog.SetLogger(logr.Discard())
	utilruntime.ErrorHandlers = nil // their rate limit remembers the real time
	os.Exit(m.Run())
}

// mode is a way to use the module.
type mode struct {
	title  string
	name   string // of the options
	lease  bool   // the manager has LeaderElection, with the Lease n/test
	shards int
}

var (
	withLease   = mode{"lease", "", true, 0}
	withName    = mode{"name", "test", false, 0}
	leaseShards = mode{"lease and shards", "", true, 1}
	nameShards  = mode{"name and shards", "test", false, 1}

	singleModes = []mode{withLease, withName, {"name and lease", "test", true, 0}}
	shardModes  = []mode{leaseShards, nameShards}
	bothUses    = []mode{withLease, nameShards}
	allModes    = slices.Concat(singleModes, shardModes)
)

func (m mode) withShards(n int) mode { m.shards = n; return m }

func (m mode) leaderScope() string { return "controller/" + cmp.Or(m.name, "n/test") }

// scope is the one that owns every object, if there is at most one shard.
func (m mode) scope() string {
	if m.shards == 0 {
		return m.leaderScope()
	}
	return "shard/" + cmp.Or(m.name, "n.test") + "/0000"
}

// world is a cluster of nodes, an API server and the replicas of a controller, in virtual time.
type world struct {
	*leadershiptest.Cluster
	t   *testing.T
	api *apiServer

	// These apply to the replicas that start afterwards.
	mode
	plain     bool // the manager is controller-runtime's own
	key       func(ctrl.Request) string
	configure func(*ctrl.Options)
	setup     func(*replica, *builder.Builder)
	reconcile func(ctx context.Context, r *replica, name string) (ctrl.Result, error)

	mu    sync.Mutex
	calls []call
}

// call is a reconcile that has begun.
type call struct {
	ctx      context.Context
	by, name string
	value    string // of the cached ConfigMap
}

func newWorld(t *testing.T, m mode) *world {
	return &world{
		Cluster: leadershiptest.Start(t, leadershiptest.Options{}), t: t, mode: m,
		api:       &apiServer{changed: make(chan struct{}), leases: map[string]coordinationv1.Lease{}},
		configure: func(*ctrl.Options) {},
		setup:     func(*replica, *builder.Builder) {},
		reconcile: func(context.Context, *replica, string) (ctrl.Result, error) { return ctrl.Result{}, nil },
	}
}

func inModes(t *testing.T, modes []mode, test func(t *testing.T, w *world, scope string)) {
	for _, m := range modes {
		virtual.Run(t, m.title, func(t *testing.T) { test(t, newWorld(t, m), m.scope()) })
	}
}

type replica struct {
	ctrl.Manager
	*link
	name   string
	client *client.Client
	stop   context.CancelFunc
	ended  chan struct{}
	err    error // of Start
}

func (w *world) start(name string) *replica {
	r := &replica{link: &link{server: w.api, warm: make(chan struct{})}, name: name, client: w.Member(client.Options{MemberID: name}), ended: make(chan struct{})}
	options := managerOptions()
	if w.lease {
		options.LeaderElection, options.LeaderElectionNamespace, options.LeaderElectionID = true, "n", "test"
	}
	w.configure(&options)
	var err error
	if w.plain {
		r.Manager, err = ctrl.NewManager(r.config(), options)
	} else {
		r.Manager, err = controller.NewManager(r.config(), options, controller.Options{Name: w.mode.name, Shards: w.shards, Key: w.key, Client: r.client})
	}
	must(w.t, err)
	b, reconciler := ctrl.NewControllerManagedBy(r.Manager).For(&corev1.ConfigMap{}), w.reconcile
	w.setup(r, b)
	must(w.t, controller.Complete(r.Manager, b, reconcile.Func(func(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
		c := call{ctx, name, req.String(), r.cached(ctx, &corev1.ConfigMap{}, req.String())}
		w.mu.Lock()
		w.calls = append(w.calls, c)
		w.mu.Unlock()
		return reconciler(ctx, r, c.name)
	})))
	var ctx context.Context
	ctx, r.stop = context.WithCancel(w.t.Context())
	go func() { r.err = r.Start(ctx); close(r.ended) }()
	go func() { // a controller that starts during its Warmup waits for a mutex, which would stop virtual time
		pass(time.Millisecond)
		r.GetCache().WaitForCacheSync(ctx)
		pass(300 * time.Millisecond)
		close(r.warm)
	}()
	w.t.Cleanup(func() { <-r.ended; time.Sleep(20 * time.Second) }) // the inner manager may outlast Start
	return r
}

func (l *link) config() *rest.Config {
	return &rest.Config{Host: "http://api.invalid", Transport: l, QPS: -1, ContentConfig: rest.ContentConfig{ContentType: "application/json"}}
}

func managerOptions() ctrl.Options {
	mapper := meta.NewDefaultRESTMapper(nil)
	mapper.Add(corev1.SchemeGroupVersion.WithKind("ConfigMap"), meta.RESTScopeNamespace)
	mapper.Add(corev1.SchemeGroupVersion.WithKind("Secret"), meta.RESTScopeNamespace)
	return ctrl.Options{
		MapperProvider: func(*rest.Config, *http.Client) (meta.RESTMapper, error) { return mapper, nil },
		Metrics:        metrics.Options{BindAddress: "0"},
		Controller:     config.Controller{SkipNameValidation: new(true), MaxConcurrentReconciles: 4},
	}
}

// pair starts a replica that holds the scope, and one that stands by.
func (w *world) pair(scope string) (a, b *replica) {
	a = w.start("a")
	w.AwaitLeader(scope, a.client)
	b = w.start("b")
	pass(5 * time.Second)
	return a, b
}

// followerPair is like pair, but with shards, b is the leader. The process of a can then outlast the loss of its scope.
func (w *world) followerPair(scope string) (a, b *replica) {
	if w.shards == 0 {
		return w.pair(scope)
	}
	b = w.start("b")
	w.AwaitLeader(scope, b.client)
	a = w.start("a")
	pass(5 * time.Second)
	w.Transfer(scope, a.client)
	return a, b
}

// cached returns the content of an object in the replica's cache, or "" if it is not there.
func (r *replica) cached(ctx context.Context, into kube.Object, name string) string {
	namespace, name, _ := strings.Cut(name, "/")
	if r.GetClient().Get(ctx, kube.ObjectKey{Namespace: namespace, Name: name}, into) != nil {
		return ""
	}
	return into.GetAnnotations()["value"]
}

func (r *replica) running() bool {
	select {
	case <-r.ended:
		return false
	default:
		return true
	}
}

func (w *world) allCalls() []call {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.calls)
}

func (w *world) callsOf(r *replica, name string) []call {
	return slices.DeleteFunc(w.allCalls(), func(c call) bool { return c.by != r.name || c.name != name })
}

// firstCall waits until a replica reconciles an object.
func (w *world) firstCall(r *replica, name string) call {
	w.t.Helper()
	poll.Within(w.t, 5*time.Minute, r.name+" reconciles "+name, func() bool { return len(w.callsOf(r, name)) > 0 })
	return w.callsOf(r, name)[0]
}

// askToTransfer begins a handover, and does not wait for it.
func (w *world) askToTransfer(scope string, to *replica) {
	w.t.Helper()
	_, err := w.Registry().Transfer(w.t.Context(), &controlpb.TransferRequest{RequestId: rand.Text(), Scope: scope, ToMember: to.name})
	must(w.t, err)
}

func eachNode(do func(name string)) {
	for _, name := range []string{"node-1", "node-2", "node-3"} {
		do(name)
	}
}

// pass advances virtual time.
func pass(d time.Duration) { time.Sleep(d) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want one with %q", err, text)
	}
}
